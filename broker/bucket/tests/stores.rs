//! A bucket against servers on loopback that respond as real stores do. Every test has static keys.
#![cfg(test)]

use std::{cell::RefCell, fs};

use rmq_archive::{Storage as _, StorageFault};
use rmq_bucket::{Bucket, BucketSettings};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};

struct Store {
    listener: TcpListener,
    keys: TempDir,
    settings: BucketSettings,
    /// The first line and the headers of each request.
    requests: RefCell<Vec<String>>,
}

impl Store {
    async fn at(url: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let keys = TempDir::new().unwrap();
        for name in [
            "AWS_ACCESS_KEY_ID",
            "AWS_SECRET_ACCESS_KEY",
            "AZURE_STORAGE_ACCOUNT_NAME",
            "AZURE_STORAGE_ACCOUNT_KEY",
        ] {
            fs::write(keys.path().join(name), "hunter22").unwrap();
        }
        let settings = BucketSettings {
            url: url.to_owned(),
            endpoint: format!("http://{}", listener.local_addr().unwrap()),
            credentials_folder: Some(keys.path().to_owned()),
            ..BucketSettings::default()
        };
        Self {
            listener,
            keys,
            settings,
            requests: RefCell::default(),
        }
    }

    fn bucket(&self) -> Bucket {
        Bucket::open(&self.settings).unwrap()
    }

    /// Responds with a status and a body until the call has ended.
    async fn serve<T>(
        &self,
        respond: impl Fn(&str) -> (u16, String),
        call: impl Future<Output = T>,
    ) -> T {
        let server = async {
            while let Ok((socket, _)) = self.listener.accept().await {
                let (mut socket, mut head) = (BufReader::new(socket), String::new());
                while socket.read_line(&mut head).await.unwrap() > 2 {}
                let length = head
                    .lines()
                    .find_map(|it| it.strip_prefix("content-length: "));
                let mut sent = vec![0; length.map_or(0, |it| it.parse().unwrap())];
                socket.read_exact(&mut sent).await.unwrap();
                let (status, body) = respond(&head);
                let response = format!(
                    "HTTP/1.1 {status} X\r\nconnection: close\r\netag: \"1\"\r\ncontent-length: {}\r\n\
                     content-type: multipart/mixed; boundary=b\r\n\r\n{}",
                    body.len(),
                    if head.starts_with("HEAD") { "" } else { &body }
                );
                self.requests.borrow_mut().push(head);
                socket.write_all(response.as_bytes()).await.unwrap();
            }
        };
        tokio::select! {
            outcome = call => outcome,
            () = server => panic!("the server has stopped"),
        }
    }
}

fn error(status: u16, code: &str, message: &str) -> (u16, String) {
    (
        status,
        format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"),
    )
}

#[tokio::test]
async fn a_locked_bucket_gets_checksums_from_its_first_refusal_on() {
    let store = Store::at("s3://backups/mq").await;
    let bucket = store.bucket();
    let locked = |head: &str| {
        if head.contains("x-amz-checksum-sha256: ") {
            return (200, String::new());
        }
        let text = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters";
        error(400, "InvalidRequest", text)
    };
    for key in ["a", "b"] {
        store
            .serve(locked, bucket.put(key, vec![1; 200_000].into()))
            .await
            .unwrap();
    }
    assert_eq!(store.requests.borrow().len(), 3);
}

#[tokio::test]
async fn each_known_refusal_has_its_own_remedy_and_keeps_the_words_of_the_store() {
    let store = Store::at("s3://backups/mq").await;
    let bucket = store.bucket();
    for (status, code, words, remedy) in [
        (403, "RequestTimeTooSkewed", "Too large", "clock"),
        (403, "InvalidObjectState", "Not valid", "lifecycle rule"),
        (
            403,
            "AccessDenied",
            "Not authorized to perform: kms:Decrypt",
            "KMS key",
        ),
        (403, "PathStyleDomainForbidden", "No", "virtualHosted"),
        (403, "SecondLevelDomainForbidden", "No", "virtualHosted"),
        (400, "PublicEndpointForbidden", "No", "custom domain"),
        (
            412,
            "PreconditionFailed",
            "Requires that Uniform Bucket Level Access be enabled",
            "uniform bucket-level",
        ),
        (400, "Unheard", "The moon is full", "refuses"),
    ] {
        let refuse = |_: &str| error(status, code, &format!("{words} for hunter22"));
        let text = store
            .serve(refuse, bucket.get("a"))
            .await
            .unwrap_err()
            .message;
        assert!(
            [code, words, remedy].iter().all(|it| text.contains(it)),
            "{text}"
        );
        assert!(!text.contains("hunter22"), "{text}");
    }
}

#[tokio::test]
async fn a_deletion_that_azure_denies_inside_a_batch_is_a_denial() {
    let store = Store::at("az://backups/mq").await;
    let part = "--b\r\nContent-Type: application/http\r\nContent-ID: 0\r\n\r\n\
                HTTP/1.1 403 This request is not authorized.\r\nx-ms-version: 2018-11-09\r\n\r\n--b--\r\n";
    let outcome = store
        .serve(|_| (202, part.to_owned()), store.bucket().delete("a"))
        .await;
    let error = outcome.unwrap_err();
    assert_eq!(error.fault, StorageFault::AccessDenied, "{error}");
}

#[tokio::test]
async fn a_listing_asks_only_for_the_keys_that_it_still_needs() {
    let store = Store::at("s3://backups/mq").await;
    let page = "<ListBucketResult><NextContinuationToken>more</NextContinuationToken><Contents><Key>mq/heads/a</Key>\
                <Size>1</Size><LastModified>2030-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>";
    let names = store
        .serve(|_| (200, page.to_owned()), store.bucket().list("heads", 2))
        .await;
    assert_eq!(names.unwrap().len(), 2);
    let requests = store.requests.borrow();
    assert!(
        requests[0].contains("prefix=mq%2Fheads%2F&max-keys=2"),
        "{requests:?}"
    );
    assert!(requests[1].contains("max-keys=1") && requests[1].contains("token=more"));
}

#[tokio::test]
async fn a_whole_object_for_a_range_is_a_short_object_or_a_store_that_ignores_ranges() {
    let store = Store::at("s3://backups/mq").await;
    let (bucket, whole) = (store.bucket(), |_: &str| (200, "abcd".to_owned()));
    for (range, part) in [(2..9, "cd"), (4..9, "")] {
        let read = store.serve(whole, bucket.get_range("a", range)).await;
        assert_eq!(read.unwrap().unwrap(), part);
    }
    let error = store
        .serve(whole, bucket.get_range("a", 1..2))
        .await
        .unwrap_err();
    assert!(error.message.contains("ignores ranges"), "{error}");
}

#[tokio::test]
async fn an_endpoint_that_ends_with_the_bucket_is_refused() {
    let mut store = Store::at("s3://backups/mq").await;
    store.settings.endpoint.push_str("/backups/");
    let error = Bucket::open(&store.settings).unwrap_err();
    assert!(error.message.contains("remove the bucket"), "{error}");
}

#[tokio::test]
async fn a_misspelt_key_of_an_azure_secret_is_named_before_any_request() {
    let store = Store::at("az://backups/mq").await;
    let file = |name| store.keys.path().join(name);
    fs::rename(file("AZURE_STORAGE_ACCOUNT_KEY"), file("AZURE_STORAGE_KEY")).unwrap();
    let text = Bucket::open(&store.settings).unwrap_err().message;
    assert!(
        text.contains("AZURE_STORAGE_KEY") && text.contains("AZURE_STORAGE_ACCOUNT_KEY"),
        "{text}"
    );
}

//! Targets for small files: configuration, epochs, and the checksums inside Java's files.
//!
//! **Invariant:** they work on bytes and open no file.

use rmq_config::Form;
use rmq_files::Checksum;
use rmq_protocol::ha::{read_epoch_file, write_epoch_file};

pub(crate) const CONFIG: &[&[u8]] = &[
    b"# a comment\nbrokerName=a\nnamesrvAddr = h:1;\\\n  h:2\n",
    b"{\n  // a comment\n  \"proxyMode\": \"cluster\", /* another */ \"port\": 8081, \"list\": [1]\n}",
    b"proxyMode: CLUSTER\r\nport: 8081\r\nempty:\r\n",
    b"\xff\xfea\0=\0b\0",
];

/// Every key is reported with a line that the file has.
pub(crate) fn config(data: &[u8]) {
    let Ok(text) = rmq_config::decode(data) else {
        return;
    };
    let lines = 1..=text.split(['\n', '\r']).count();
    for form in [Form::Properties, Form::Json, Form::Yaml] {
        for entry in rmq_config::entries(form, &text).unwrap_or_default() {
            assert!(lines.contains(&entry.line), "{entry:?}");
        }
    }
}

/// Epochs and other content come back unchanged from behind a checksum, and a change of the last byte is noticed.
pub(crate) fn checksummed(data: &[u8]) {
    if let Ok(epochs) = read_epoch_file(data) {
        let written = write_epoch_file(&epochs);
        assert_eq!(read_epoch_file(written.as_bytes()), Ok(epochs));
    }
    for (kind, behind) in [(Checksum::Json, 0), (Checksum::Trailer, 8)] {
        let _ = kind.verify(data);
        let mut file = kind.attach(data).into_owned();
        if file == data {
            continue;
        }
        assert_eq!(kind.verify(&file).as_deref(), Ok(data));
        if data.len() > 1 {
            let last = file.len() - behind - 1;
            file[last] ^= 1;
            assert!(kind.verify(&file).is_err());
        }
    }
}

pub(crate) fn checksummed_seeds() -> Vec<Vec<u8>> {
    let content = br#"{"offsetTable":{"T@G":{0:100}}}"#;
    vec![
        Checksum::Json.attach(content).into_owned(),
        Checksum::Trailer.attach(content).into_owned(),
        b"2\n0\n1-0\n3-4096\n".to_vec(),
    ]
}

/// The snapshot and the entries of the store's light queues, and the properties that name them.
pub(crate) fn light_index(bytes: &[u8]) {
    rmq_store::light_fuzz::read_index(bytes);
}

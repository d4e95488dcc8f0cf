//! `kubectl rmq` against a stand-in for the API server, which is also the HTTP proxy before it.

use crate::program::{outcome, rocketmq};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt as _;

/// No resolver knows this name, so only a proxy leads there.
const BEHIND_PROXY: &str = "http://api.invalid";

/// Serves a ready cluster whose operator's Lease is gone.
fn listen() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || listener.incoming().flatten().for_each(|it| serve(&it)));
    address
}

fn serve(mut stream: &TcpStream) {
    let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
    while let Some(request) = lines.next() {
        lines.find(String::is_empty);
        if request.starts_with("CONNECT api.invalid:") {
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
            continue;
        }
        let (code, body) = response(&request);
        write!(
            stream,
            "HTTP/1.1 {code} X\r\nConnection: close\r\n\r\n{body}"
        )
        .unwrap();
        return;
    }
}

fn response(request: &str) -> (u16, Value) {
    if request.contains("/rocketmqclusters/shop") {
        let cluster = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "RocketMQCluster",
            "metadata": {"name": "shop", "namespace": "default"}, "spec": {"version": "0.1.0"},
            "status": {"phase": "Ready", "operatorLease": "system/operator"},
        });
        (200, cluster)
    } else if request.contains("/brokergroups") {
        (200, json!({"metadata": {}, "items": []}))
    } else {
        (
            404,
            json!({"kind": "Status", "code": 404, "reason": "NotFound"}),
        )
    }
}

/// The output of `kubectl rmq status shop` with this cluster in the kubeconfig, and only these variables.
fn status(cluster: &Value, variables: &[(&str, &str)]) -> String {
    let kubeconfig = json!({
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test"}}],
        "clusters": [{"name": "test", "cluster": cluster}],
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), kubeconfig.to_string()).unwrap();
    let mut command = rocketmq(&["status", "shop"]);
    command.arg0("kubectl-rmq").env_clear();
    command.env("KUBECONFIG", file.path());
    let output = outcome(command.envs(variables.iter().copied()));
    assert!(output.status.success(), "{variables:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_plugin_takes_the_proxy_of_the_environment_or_of_the_kubeconfig() {
    let proxy = listen().to_string();
    let cluster = json!({"server": BEHIND_PROXY});
    let said = status(
        &cluster,
        &[("HTTP_PROXY", &proxy), ("NO_PROXY", "127.0.0.1")],
    );
    assert!(said.contains("shop: Ready"), "{said}");
    let cluster = json!({"server": BEHIND_PROXY, "proxy-url": format!("http://{proxy}")});
    let said = status(&cluster, &[("NO_PROXY", "*")]);
    assert!(said.contains("shop: Ready"), "{said}");
}

#[test]
fn the_plugin_goes_around_the_proxy_where_kubectl_does_even_with_an_untidy_list() {
    let cluster = json!({"server": format!("http://{}", listen())});
    // Whoever connects there gets no response.
    let unused = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = format!("http://{}", unused.local_addr().unwrap());
    for exceptions in ["127.0.0.1", "<local>, 127.0.0.1,"] {
        let variables = [
            ("HTTPS_PROXY", &*proxy),
            ("HTTP_PROXY", &proxy),
            ("no_proxy", exceptions),
        ];
        let said = status(&cluster, &variables);
        assert!(said.contains("shop: Ready"), "{said}");
    }
}

#[test]
fn a_status_without_an_operator_is_called_stale_in_its_first_line() {
    let said = status(&json!({"server": format!("http://{}", listen())}), &[]);
    let first = "warning: the status of shop is stale: the Lease operator in namespace system does not exist";
    assert_eq!(said.lines().next(), Some(first), "{said}");
}

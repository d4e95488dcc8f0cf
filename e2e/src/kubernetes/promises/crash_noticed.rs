//! The check for crashes, which ends every test, finds those that are planted here.
//!
//! **Invariant:** it asks only after the pods are gone, when Kubernetes knows nothing of them.

use super::super::Found;
use super::super::api::path_of;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::container::Container;
use super::super::namespace::Namespace;
use super::super::pod::{CONTAINER_SECURITY, SECURITY};
use super::super::rocketmq::READY;

const PODS: [&str; 4] = ["aborted", "panicked", "killed", "stopped"];

pub(super) fn check(kube: &KubeCluster) -> Found {
    kube.own()?;
    let namespace = Namespace::new(kube, "crash")?;
    let namespace = namespace.name();
    let pods = path_of(namespace, "pod")?;
    for pod in PODS {
        kube.write("POST", &pods, &name_server(pod, &kube.image_name()))?;
    }
    for pod in PODS {
        let object = (namespace, "pod", pod);
        kube.until_object(object, READY, "the NameServer runs", |pod| {
            pod["status"]["phase"] == "Running"
        })?;
    }
    let container = |pod| Container::of(kube, namespace, pod);
    container("aborted")?.signal("SIGABRT")?;
    container("panicked")?.write_to_log("thread 'io-0' panicked at planted.rs:1:1:")?;
    container("killed")?.kill()?;
    for pod in PODS {
        kube.write("DELETE", &format!("{pods}/{pod}"), "")?;
    }
    until(READY, "the pods are gone", || {
        Ok(kube.list(namespace, "pods", "")?.is_empty())
    })?;

    let crashes = kube.crashes.expected_in(namespace)?;
    let mut found: Vec<_> = crashes.iter().map(|it| (it.pod(), &*it.what)).collect();
    found.sort_unstable();
    let planted = [
        ("aborted", "ended with status 134"),
        ("panicked", "panicked"),
    ];
    anyhow::ensure!(found == planted, "the nodes list {crashes:?}");
    Ok(String::new())
}

/// Its process is not the first of its namespace, which would ignore a SIGABRT from outside.
fn name_server(pod: &str, image: &str) -> String {
    format!(
        r#"
apiVersion: v1
kind: Pod
metadata: {{name: {pod}}}
spec:
  shareProcessNamespace: true
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 1
  securityContext: {SECURITY}
  containers:
  - name: namesrv
    image: {image}
    imagePullPolicy: IfNotPresent
    args: [namesrv, --data, /tmp/namesrv, --http, "127.0.0.1:0"]
    securityContext: {CONTAINER_SECURITY}
    resources: {{requests: {{cpu: 50m}}}}
    volumeMounts: [{{name: tmp, mountPath: /tmp}}]
  volumes: [{{name: tmp, emptyDir: {{}}}}]
"#
    )
}

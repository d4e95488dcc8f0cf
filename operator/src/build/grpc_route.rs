//! The Gateway API route to the proxies.
//!
//! **Invariant:** one route serves every broker, because the proxy names the endpoint that the client used.

use super::labels::Component;
use super::{Build, Kind, Object, PROXY_PORT};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::{Value, json};

const SERVICE: &str = "apache.rocketmq.v2.MessagingService";
/// Each is matched by name, because NGINX Gateway Fabric rejects a match on the service alone.
const METHODS: [&str; 17] = [
    "QueryRoute",
    "Heartbeat",
    "SendMessage",
    "QueryAssignment",
    "ReceiveMessage",
    "AckMessage",
    "ForwardMessageToDeadLetterQueue",
    "PullMessage",
    "UpdateOffset",
    "GetOffset",
    "QueryOffset",
    "EndTransaction",
    "Telemetry",
    "NotifyClientTermination",
    "ChangeInvisibleDuration",
    "RecallMessage",
    "SyncLiteSubscription",
];
/// The limit of Gateway API 1.1.
const MATCHES_PER_RULE: usize = 8;

pub(super) fn route(build: &Build<'_>, owner: &OwnerReference) -> Option<Object> {
    let mut spec = json!(build.cluster.spec.proxy.as_ref()?.grpc_route.as_ref()?);
    let name = build.names().proxy();
    let matches = METHODS
        .map(|method| json!({"method": {"type": "Exact", "service": SERVICE, "method": method}}));
    let rule = |matches: &[Value]| json!({"matches": matches, "backendRefs": [{"name": name, "port": PROXY_PORT}]});
    spec["rules"] = matches.chunks(MATCHES_PER_RULE).map(rule).collect();
    let metadata = build.metadata(name, build.labels(Component::Proxy, None), owner);
    Some(Object::custom(Kind::GRPCRoute, &metadata, &spec))
}

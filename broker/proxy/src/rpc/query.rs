//! QueryRoute and QueryAssignment: where a topic is, seen through the proxy.
//!
//! **Invariant:** every broker is told with the endpoints at which the client reached the proxy,
//! so that port forwarding and load balancers in between work.

use std::sync::Arc;

use crate::proto::v2::{
    Code, Endpoints, QueryAssignmentRequest, QueryAssignmentResponse, QueryRouteRequest,
    QueryRouteResponse,
};
use crate::rpc::{Context, Proxy};
use crate::rules::refusal::{self, Refusal};
use crate::rules::validate;

fn endpoints(told: Option<Endpoints>) -> Result<Endpoints, Refusal> {
    told.filter(|endpoints| !endpoints.addresses.is_empty())
        .ok_or_else(|| Refusal::new(Code::IllegalAccessPoint, "the request has no endpoints"))
}

pub(super) async fn route(
    proxy: Arc<Proxy>,
    context: Context,
    request: QueryRouteRequest,
) -> Result<QueryRouteResponse, Refusal> {
    let topic = validate::topic(request.topic.as_ref())?;
    let endpoints = endpoints(request.endpoints)?;
    let route = proxy.cluster.route(&topic).await?;
    let kind = proxy.cluster.kind(&topic, &route).await?;
    let named = context.as_named(request.topic);
    Ok(QueryRouteResponse {
        status: Some(refusal::ok()),
        message_queues: route.message_queues(&named, kind, &endpoints),
    })
}

pub(super) async fn assignment(
    proxy: Arc<Proxy>,
    context: Context,
    request: QueryAssignmentRequest,
) -> Result<QueryAssignmentResponse, Refusal> {
    let topic = validate::topic(request.topic.as_ref())?;
    let group = validate::group(request.group.as_ref())?;
    let endpoints = endpoints(request.endpoints)?;
    let route = proxy.cluster.route(&topic).await?;
    let terms = proxy.cluster.group(&group, &[topic]).await?;
    let named = context.as_named(request.topic);
    let assignments = match terms.lite {
        Some(_) => route.lite_assignments(&named, &endpoints),
        None => route.assignments(&named, terms.fifo, &endpoints),
    };
    if assignments.is_empty() {
        return Err(route.no_queue("readable"));
    }
    Ok(QueryAssignmentResponse {
        status: Some(refusal::ok()),
        assignments,
    })
}

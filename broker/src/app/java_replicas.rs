//! Letting Java replicas copy the topics and groups of a master that is about to stop. They do not read them from the
//! log, so a successor would lack the youngest ones, and with them their messages.
//!
//! **Invariant:** the master serves as usual meanwhile, and a group without Java members makes no request.

use std::time::Duration;

use rmq_protocol::{
    body::{SubscriptionGroupWrapper, TopicConfigWrapper},
    remoting::{Command, request_code, response_code},
};
use rmq_types::system;
use tokio::time::{sleep, timeout};

use crate::shared::{Peers, RoleState, Shared};

/// A Java replica copies the tables every twelve seconds.
const COPY_MAX: Duration = Duration::from_secs(15);
const COMPARE_EVERY: Duration = Duration::from_millis(100);

/// Waits until every replica that could be elected has the tables. A stopping broker no longer serves them.
pub(super) async fn await_tables(shared: &Shared) {
    if !shared.role.has_java_member() {
        return;
    }
    let copied = async {
        while is_any_behind(shared).await {
            sleep(COMPARE_EVERY).await;
        }
    };
    if timeout(COPY_MAX, copied).await.is_err() {
        tracing::warn!(
            "shutting down before the replicas have copied the last changes of topics and groups; check them \
             on the next master"
        );
    }
}

async fn is_any_behind(shared: &Shared) -> bool {
    for address in successors(&shared.role).unwrap_or_default() {
        if has_tables(shared, &address).await == Some(false) {
            return true;
        }
    }
    false
}

/// The addresses of the replicas in sync; `None` unless this broker is the master of a group.
fn successors(role: &RoleState) -> Option<Vec<String>> {
    let replication = role.member()?;
    Some(replication.addresses_of(&replication.successors()?))
}

/// `None` if the replica does not say, as when the whole group stops.
async fn has_tables(shared: &Shared, address: &str) -> Option<bool> {
    let topics = ask(&shared.peers, address, request_code::GET_ALL_TOPIC_CONFIG).await?;
    let topics = TopicConfigWrapper::from_json(&topics.body)
        .ok()?
        .topic_config_table;
    let groups = ask(
        &shared.peers,
        address,
        request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
    )
    .await?;
    let groups = SubscriptionGroupWrapper::from_json(&groups.body)
        .ok()?
        .subscription_group_table;
    let (_, own_topics) = shared.tables.topics().snapshot();
    let has_topics = own_topics.iter().all(|own| {
        system::is_system_topic(&own.topic_name) || topics.get(&own.topic_name) == Some(own)
    });
    let (_, own_groups) = shared.tables.groups().snapshot();
    let has_groups = own_groups.iter().all(|own| {
        system::is_system_group(&own.group_name) || groups.get(&own.group_name) == Some(own)
    });
    Some(has_topics && has_groups)
}

async fn ask(peers: &Peers, address: &str, code: i32) -> Option<Command> {
    let response = peers.call(address, Command::request(code), COPY_MAX).await;
    response.ok().filter(|it| it.code == response_code::SUCCESS)
}

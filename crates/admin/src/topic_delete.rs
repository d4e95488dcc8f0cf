//! Deleting a topic: first on the brokers, then at the NameServers.
//!
//! **Invariant:** a route is taken away only when every broker has let go of the topic. A broker
//! that keeps it would bring the route back with its next registration.

use std::time::Duration;

use rmq_protocol::{
    header::{DELETED_EVERYWHERE_AT, DeleteTopicFromNameServer, KvKey, TopicHeader},
    remoting::{Command, request_code, response_code},
};
use rmq_types::{Clock as _, ClusterName, SystemClock, TopicName, light::is_light};

use crate::{
    AdminClient, Answers, AskError, Scope, Target, TargetError, answers::ask_all, client::request,
    order::ORDER_NAMESPACE,
};

/// What one NameServer answered.
#[derive(Debug)]
pub struct NameServerAnswer {
    /// Its address.
    pub addr: String,
    /// What came of it.
    pub outcome: Result<(), AskError>,
}

/// What deleting a topic came to.
#[derive(Debug)]
pub struct TopicDeletion {
    /// Each broker.
    pub brokers: Answers<()>,
    /// Each NameServer; empty for a light queue, and if a broker failed, for then the route was left alone.
    pub name_servers: Vec<NameServerAnswer>,
}

impl TopicDeletion {
    /// True if the topic is gone everywhere.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.brokers.is_complete()
            && self
                .name_servers
                .iter()
                .all(|answer| answer.outcome.is_ok())
    }
}

/// Which broker groups a deletion is meant for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reach {
    /// Only those that are asked.
    Asked,
    /// Also those of their cluster that are away. The time tells one deletion from the next.
    Cluster(i64),
}

impl Reach {
    fn cluster() -> Self {
        Self::Cluster(SystemClock.now().millis())
    }

    pub(crate) fn of(scope: &Scope) -> Self {
        match scope {
            Scope::OnlyCluster | Scope::AllClusters | Scope::Cluster(_) => Self::cluster(),
            Scope::Brokers(_) | Scope::Having(_) => Self::Asked,
        }
    }

    pub(crate) fn mark(self, request: Command) -> Command {
        match self {
            Self::Asked => request,
            Self::Cluster(at) => request.with_ext(DELETED_EVERYWHERE_AT, at.to_string()),
        }
    }
}

impl AdminClient {
    /// Deletes a topic with its messages on the masters of one cluster, or wherever its route says
    /// it is, then its route (codes 215 and 216). A group that is away deletes it when it returns.
    pub async fn delete_topic(
        &self,
        topic: &TopicName,
        cluster: Option<&ClusterName>,
    ) -> Result<TopicDeletion, TargetError> {
        let targets = match cluster {
            Some(name) => self.targets(&Scope::Cluster(name.clone())).await?,
            None => self.route(topic).await?.masters(),
        };
        let reach = Reach::cluster();
        if cluster.is_none() {
            self.tell_groups_without(topic, &targets, reach).await;
        }
        Ok(self.delete_topic_at(topic, targets, cluster, reach).await)
    }

    /// A group that read the record only later would apply it to a new, still empty topic of this name. One that
    /// cannot be reached reads it before it serves again, so failures do not count.
    async fn tell_groups_without(&self, topic: &TopicName, having: &[Target], reach: Reach) {
        let mut others = self.targets(&Scope::AllClusters).await.unwrap_or_default();
        others.retain(|other| {
            having.iter().any(|it| it.cluster == other.cluster)
                && having.iter().all(|it| it.broker != other.broker)
        });
        let work = |addr: String| async move { self.tell_to_delete(&addr, topic, reach).await };
        drop(ask_all(others, work).await);
    }

    /// Deletes a topic with its messages on the broker at `addr` alone (code 215). The route loses that
    /// broker with its next registration, which ours make at once.
    pub async fn delete_topic_of(&self, addr: &str, topic: &TopicName) -> Result<(), AskError> {
        self.tell_to_delete(addr, topic, Reach::Asked).await
    }

    async fn tell_to_delete(
        &self,
        addr: &str,
        topic: &TopicName,
        reach: Reach,
    ) -> Result<(), AskError> {
        let header = TopicHeader {
            topic: topic.as_str().into(),
        };
        let delete = request(request_code::DELETE_TOPIC_IN_BROKER, &header);
        self.tell(addr, reach.mark(delete)).await
    }

    /// Only administrators may remove a route, but it also goes when the brokers register without the topic.
    async fn loses_route(&self, addr: &str, topic: &TopicName) -> bool {
        let header = TopicHeader {
            topic: topic.as_str().into(),
        };
        for _ in 0..30 {
            let question = request(request_code::GET_ROUTEINFO_BY_TOPIC, &header);
            if let Err(error) = self.tell(addr, question).await {
                return error.code() == Some(response_code::TOPIC_NOT_EXIST);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        false
    }

    pub(crate) async fn delete_topic_at(
        &self,
        topic: &TopicName,
        targets: Vec<Target>,
        cluster: Option<&ClusterName>,
        reach: Reach,
    ) -> TopicDeletion {
        let work = |addr: String| async move { self.tell_to_delete(&addr, topic, reach).await };
        let brokers = ask_all(targets, work).await;
        if !brokers.is_complete() || is_light(topic.as_str()) {
            return TopicDeletion {
                brokers,
                name_servers: Vec::new(),
            };
        }
        let header = DeleteTopicFromNameServer {
            topic: topic.as_str().into(),
            cluster_name: cluster.map(|name| name.as_str().into()),
        };
        let delete = request(request_code::DELETE_TOPIC_IN_NAMESRV, &header);
        let mut name_servers = self.ask_every_name_server(&delete).await;
        for answer in &mut name_servers {
            let code = answer.outcome.as_ref().err().and_then(AskError::code);
            if code == Some(response_code::NO_PERMISSION)
                && self.loses_route(&answer.addr, topic).await
            {
                answer.outcome = Ok(());
            }
        }
        let order = KvKey {
            namespace: ORDER_NAMESPACE.into(),
            key: topic.as_str().into(),
        };
        let forget = request(request_code::DELETE_KV_CONFIG, &order);
        for answer in self.ask_every_name_server(&forget).await {
            if let Err(error) = answer.outcome {
                tracing::debug!(%topic, %error, "cannot remove the topic's order configuration");
            }
        }
        TopicDeletion {
            brokers,
            name_servers,
        }
    }
}

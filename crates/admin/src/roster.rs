//! The broker groups that a cluster is expected to have, as its NameServers remember them.
//!
//! A NameServer drops a dead group from its routes. Every call that fans out over groups gets its
//! targets from [`AdminClient::route`] or [`AdminClient::expected_brokers`], which put such a group
//! back without an address, so that it fails there like any group without a master.
//!
//! **Invariant:** a group is expected if any NameServer that responds expects it. Java NameServers
//! keep no roster, so with them only registered groups are expected.

use std::{collections::BTreeMap, future::pending, time::Duration};

use rmq_protocol::{
    body::{BrokerData, ClusterInfo, Roster, RosterEntry, RosterGroup},
    header::{GET_ROSTER, GetRoster, KvKey, PutKv, ROSTER_NAMESPACE},
    remoting::{Command, request_code},
};
use rmq_types::{ClusterName, TopicName, system};
use tokio::time::sleep;

use crate::{
    AdminClient, AskError, Gap, NameServerAnswer, NameServerError,
    client::{body, request},
};

/// How long a NameServer may be silent about its roster before it is asked for its version.
const SILENCE_WAIT: Duration = Duration::from_millis(200);
/// `V5_0_0_SNAPSHOT`. Earlier Java NameServers never respond to a request that they do not know.
const VERSION_REFUSES_UNKNOWN: i32 = 412;

/// A group as all NameServers together know it.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Expected {
    pub(crate) cluster: String,
    /// Whether it has the topic in question, if any NameServer knows.
    pub(crate) has_topic: Option<bool>,
    /// A NameServer at which it is registered, with that topic if any has it.
    pub(crate) registered_at: Option<String>,
}

impl Expected {
    fn add(&mut self, name_server: &str, group: RosterGroup) {
        let routes_topic = group.has_topic == Some(true);
        if group.registered && (routes_topic || self.registered_at.is_none()) {
            self.registered_at = Some(name_server.to_owned());
        }
        self.has_topic = self.has_topic.max(group.has_topic);
        if group.registered || self.cluster.is_empty() {
            self.cluster = group.entry.cluster;
        }
    }

    /// The group without any address.
    pub(crate) fn placeholder(&self, name: &str) -> BrokerData {
        BrokerData {
            broker_name: name.to_owned(),
            cluster: self.cluster.clone(),
            ..BrokerData::default()
        }
    }
}

/// How the roster of one NameServer differs from a manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RosterChange {
    /// The groups whose entries are outdated. One that still runs gets a new entry when it registers.
    pub forget: Vec<String>,
    /// The groups that have no entry.
    pub expect: Vec<String>,
}

impl RosterChange {
    /// The change that [`AdminClient::align_roster`] makes to `roster`.
    pub fn of(
        roster: &Roster,
        cluster: &str,
        wanted: &BTreeMap<String, usize>,
        is_removed: impl Fn(&str) -> bool,
    ) -> Self {
        let mut change = Self::default();
        for (name, group) in &roster.groups {
            let is_outdated = match wanted.get(name) {
                Some(members) => group.registered && group.entry.members.len() > *members,
                None => !group.registered && is_removed(name),
            };
            if is_outdated && group.entry.cluster == cluster {
                change.forget.push(name.clone());
            }
        }
        let is_missing = |name: &&String| !roster.groups.contains_key(*name);
        change.expect = wanted.keys().filter(is_missing).cloned().collect();
        change
    }
}

impl AdminClient {
    /// As [`Self::cluster_info`], with every expected group. One that is registered with no
    /// NameServer has no addresses.
    pub async fn expected_brokers(&self) -> Result<(String, ClusterInfo), NameServerError> {
        let (listed, roster) = tokio::join!(self.cluster_info(), self.roster(None));
        let (addr, mut info) = listed?;
        for (name, group) in roster? {
            if info.broker_addr_table.contains_key(&name) {
                continue;
            }
            // A NameServer that has just started lacks groups that the others have.
            let elsewhere = match &group.registered_at {
                Some(other) => self.cluster_info_at(other).await.ok(),
                None => None,
            };
            let data = elsewhere
                .and_then(|mut other| other.broker_addr_table.remove(&name))
                .unwrap_or_else(|| group.placeholder(&name));
            let names = info.cluster_addr_table.entry(data.cluster.clone());
            names.or_default().insert(name.clone());
            info.broker_addr_table.insert(name, data);
        }
        Ok((addr, info))
    }

    /// The expected groups whose topics are missing from [`Self::topics`].
    pub async fn unlisted_groups(
        &self,
        cluster: Option<&ClusterName>,
    ) -> Result<Vec<Gap>, NameServerError> {
        // Any topic will do: a NameServer knows either all topics of a group or none.
        let any = TopicName::parse(system::SELF_TEST_TOPIC).ok();
        let (listed, roster) = tokio::join!(self.cluster_info(), self.roster(any.as_ref()));
        let ((addr, info), mut gaps) = (listed?, Vec::new());
        for (name, group) in roster? {
            if cluster.is_some_and(|only| only.as_str() != group.cluster) {
                continue;
            }
            if group.registered_at.is_none() || group.has_topic.is_none() {
                gaps.push(Gap::no_master(&name));
            } else if !info.broker_addr_table.contains_key(&name) {
                let reason = format!("it has not registered with NameServer {addr} yet");
                gaps.push(Gap::new(&name, reason));
            }
        }
        Ok(gaps)
    }

    /// Makes every NameServer stop expecting a group, or those of its members that are not
    /// registered. A group that registers again is expected again.
    pub async fn forget_group(&self, group: &str) -> Vec<NameServerAnswer> {
        self.ask_every_name_server(&forget(group)).await
    }

    /// Brings the roster of one NameServer in line with a manifest. `wanted` has the number of
    /// members of each group that must be expected, and `is_removed` tells which other groups of the
    /// cluster were removed on purpose.
    pub async fn align_roster(
        &self,
        name_server: &str,
        cluster: &str,
        wanted: &BTreeMap<String, usize>,
        is_removed: impl Fn(&str) -> bool,
    ) -> Result<(), AskError> {
        let Some(roster) = self.roster_at(name_server, None).await? else {
            return Ok(());
        };
        let change = RosterChange::of(&roster, cluster, wanted, is_removed);
        self.change_roster(name_server, cluster, &change).await
    }

    /// Changes the groups of `cluster` in the roster of one NameServer.
    pub async fn change_roster(
        &self,
        name_server: &str,
        cluster: &str,
        change: &RosterChange,
    ) -> Result<(), AskError> {
        for name in &change.forget {
            self.ask(name_server, forget(name)).await?;
        }
        let entry = RosterEntry {
            cluster: cluster.to_owned(),
            ..RosterEntry::default()
        };
        let value = String::from_utf8_lossy(&entry.to_json()).into_owned();
        for name in &change.expect {
            let header = PutKv {
                namespace: ROSTER_NAMESPACE.into(),
                key: name.as_str().into(),
                value: value.as_str().into(),
            };
            let put = request(request_code::PUT_KV_CONFIG, &header);
            self.ask(name_server, put).await?;
        }
        Ok(())
    }

    /// The expected groups, by name.
    pub(crate) async fn roster(
        &self,
        topic: Option<&TopicName>,
    ) -> Result<BTreeMap<String, Expected>, NameServerError> {
        let mut round = self
            .asker()
            .at_once(self.name_servers(), |addr| self.roster_at(addr, topic));
        let mut groups: BTreeMap<String, Expected> = BTreeMap::new();
        let mut causes = Vec::new();
        while let Some((addr, outcome)) = round.next().await {
            match outcome {
                Ok(roster) => {
                    round.have_enough();
                    for (name, group) in roster.unwrap_or_default().groups {
                        groups.entry(name).or_default().add(addr, group);
                    }
                }
                Err(cause) => causes.push(cause),
            }
        }
        if causes.len() == self.name_servers().len() {
            let addresses = self.name_servers().to_vec();
            return Err(NameServerError::NoneAnswers { addresses, causes });
        }
        Ok(groups)
    }

    /// The roster of one NameServer; `None` if it keeps none.
    pub async fn roster_at(
        &self,
        addr: &str,
        topic: Option<&TopicName>,
    ) -> Result<Option<Roster>, AskError> {
        let header = GetRoster {
            topic: topic.map(|topic| topic.as_str().into()),
        };
        let outcome = tokio::select! {
            outcome = self.ask(addr, request(GET_ROSTER, &header)) => outcome,
            () = Box::pin(self.until_known_as_4x(addr)) => return Ok(None),
        };
        match outcome {
            Ok(response) if response.body.is_empty() => Ok(None),
            Ok(response) => body(addr, GET_ROSTER, &response, Roster::from_json).map(Some),
            Err(AskError::Refused { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns only for a NameServer of 4.x. A newer one that is slow must not pass for one without a roster.
    async fn until_known_as_4x(&self, addr: &str) {
        sleep(SILENCE_WAIT).await;
        // Any cheap request will do: every response carries the server's version.
        let header = KvKey {
            namespace: ROSTER_NAMESPACE.into(),
            key: "-".into(),
        };
        let asked = self.exchange(addr, request(request_code::GET_KV_CONFIG, &header));
        let version = asked.await.map(|response| response.version).ok();
        if version.is_none_or(|it| it >= VERSION_REFUSES_UNKNOWN) {
            pending::<()>().await;
        }
    }
}

fn forget(group: &str) -> Command {
    let header = KvKey {
        namespace: ROSTER_NAMESPACE.into(),
        key: group.into(),
    };
    request(request_code::DELETE_KV_CONFIG, &header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_has_a_topic_if_any_name_server_says_so_and_is_looked_up_there() {
        let mut expected = Expected::default();
        for (addr, registered, has_topic) in [
            ("restarted", true, None),
            ("complete", true, Some(true)),
            ("cut off", false, Some(false)),
        ] {
            let group = RosterGroup {
                registered,
                has_topic,
                ..RosterGroup::default()
            };
            expected.add(addr, group);
        }
        assert_eq!(expected.has_topic, Some(true));
        assert_eq!(expected.registered_at.as_deref(), Some("complete"));
    }
}

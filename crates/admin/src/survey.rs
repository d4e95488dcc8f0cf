//! One look at a whole cluster: NameServers, broker groups with their masters and replicas, what
//! each of them takes now.
//!
//! **Invariant:** everything here was reported by a server a moment ago. A server that does not
//! respond stays in its list with the reason, and so does a group that the NameServers only expect.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::{
    body::{
        BrokerData, ClusterInfo, HaRuntimeInfo, PERM_READ, PERM_WRITE, ReplicasInfo, Roster,
        TopicRouteData,
    },
    header::GetRoute,
    remoting::request_code,
};
use rmq_types::{BrokerName, ClusterName, system};

use crate::{
    AdminClient, AskError, BrokerRuntime, ControllerSight, NameServerError, TargetError,
    answers::in_parallel, client::request,
};

const MASTER: i64 = 0;

/// What all servers said.
#[derive(Debug)]
pub struct Survey {
    /// The NameServers, in the order in which they were given.
    pub name_servers: Vec<NameServerSight>,
    /// The broker groups, by cluster and name.
    pub groups: Vec<GroupSight>,
    /// The controllers that brokers name; none if no group is ruled by any.
    pub controllers: Vec<ControllerSight>,
}

/// A NameServer.
#[derive(Debug)]
pub struct NameServerSight {
    /// Its address.
    pub addr: String,
    /// How many brokers are registered there, replicas included.
    pub brokers: Result<usize, AskError>,
    /// Whether it remembers groups that have left its routes. Java's do not.
    pub keeps_roster: bool,
}

/// A broker group.
#[derive(Debug, Default)]
pub struct GroupSight {
    /// Its cluster.
    pub cluster: String,
    /// Its name.
    pub broker: String,
    /// Its registered members, the master first.
    pub members: Vec<MemberSight>,
    /// The id and last address of each member that the NameServers expect but no longer list.
    pub absent: Vec<(i64, String)>,
    /// What clients may do there (4 reads, 2 writes), as every NameServer that answers agrees;
    /// none if no NameServer says.
    pub perm: Option<i32>,
    /// What the master says of its replicas; none if it does not know the request.
    pub replication: Option<HaRuntimeInfo>,
    /// The master's epoch; none without a controller.
    pub epoch: Option<i32>,
    /// What the controllers decided; none if there are none, or none of them leads.
    pub decided: Option<ReplicasInfo>,
    /// NameServers that answer and do not know every member at its address.
    pub missing_on: Vec<String>,
    /// Whether its master refuses writes for a standby's sake. A survey leaves this to whoever asks about the archive.
    pub is_sealed: bool,
}

/// A broker.
#[derive(Debug)]
pub struct MemberSight {
    /// Its id; 0 is the master.
    pub id: i64,
    /// Its address.
    pub addr: String,
    /// What it says of itself.
    pub runtime: Result<BrokerRuntime, AskError>,
}

impl Survey {
    /// Adds a group that no NameServer knows, unless it is listed.
    pub(crate) fn add_unregistered(&mut self, cluster: &str, broker: &str) {
        if self.groups.iter().all(|group| group.broker != broker) {
            self.groups.push(GroupSight {
                cluster: cluster.to_owned(),
                broker: broker.to_owned(),
                ..GroupSight::default()
            });
        }
    }
}

impl GroupSight {
    /// The registered master.
    #[must_use]
    pub fn master(&self) -> Option<&MemberSight> {
        self.members.iter().find(|member| member.id == MASTER)
    }

    /// What the registered master reports.
    #[must_use]
    pub fn master_runtime(&self) -> Option<&BrokerRuntime> {
        self.master()?.runtime.as_ref().ok()
    }

    /// Whether pulls are served.
    #[must_use]
    pub fn is_readable(&self) -> Option<bool> {
        self.serves(PERM_READ, |_| true)
    }

    /// Whether sends are taken.
    #[must_use]
    pub fn is_writable(&self) -> Option<bool> {
        self.serves(PERM_WRITE, |member| {
            member.id == MASTER && member.takes_writes() && !self.is_sealed
        })
    }

    fn serves(&self, bit: i32, by: impl Fn(&MemberSight) -> bool) -> Option<bool> {
        let mut able = self.members.iter().filter(|member| by(member));
        if !able.any(MemberSight::is_active) {
            return Some(false);
        }
        self.perm.map(|perm| perm & bit != 0)
    }

    /// How many members are in sync, the master included, and how many there are.
    #[must_use]
    pub fn in_sync(&self) -> Option<(usize, usize)> {
        if self.decided.is_some() {
            let mut members = self.replicas();
            members.retain(|(member, _)| !member.replaced);
            let now = members.iter().filter(|(_, in_sync)| *in_sync).count();
            return Some((now, members.len()));
        }
        let all = self.members.len() + self.absent.len();
        self.master_runtime()?;
        match (&self.replication, all) {
            (_, 1) => Some((1, 1)),
            (Some(info), _) => {
                let replicas = usize::try_from(info.in_sync_slave_nums).unwrap_or(0);
                Some((replicas.saturating_add(1).min(all), all))
            }
            (None, _) => None,
        }
    }

    /// Bytes of log that the slowest replica lacks; none if there is no replica, or nobody says.
    #[must_use]
    pub fn lag_bytes(&self) -> Option<i64> {
        let end = |member: &MemberSight| member.runtime.as_ref().ok()?.log_end;
        let master = end(self.master()?)?;
        let replicas = self.members.iter().filter(|member| member.id != MASTER);
        replicas
            .filter_map(end)
            .map(|replica| master.saturating_sub(replica).max(0))
            .max()
    }
}

impl MemberSight {
    /// False if it says that it has no right to take writes (one without controllers always has it), or
    /// no room for them.
    #[must_use]
    pub fn takes_writes(&self) -> bool {
        let runtime = self.runtime.as_ref().ok();
        runtime.is_some_and(|runtime| !runtime.lacks_lease && !runtime.store_closed)
    }

    /// True if it answers and does not stop.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.runtime.as_ref().is_ok_and(|runtime| !runtime.stopping)
    }
}

/// What one NameServer knows.
struct View {
    addr: String,
    info: Result<ClusterInfo, AskError>,
    roster: Option<Roster>,
    /// By group; empty if it does not say.
    perms: BTreeMap<String, i32>,
}

impl AdminClient {
    /// Asks every NameServer and then every broker of one cluster or of all (codes 106, 105, 28,
    /// 907 and 1007), and the controllers if there are some (1005, 1006). Fails if no NameServer answers, or if none knows the cluster that is asked for.
    pub async fn survey(&self, cluster: Option<&ClusterName>) -> Result<Survey, TargetError> {
        self.survey_with(cluster, &[], &[]).await
    }

    /// As [`Self::survey`], for a caller that knows the controllers or the groups. The members of a group
    /// that waits for its election may be registered at no NameServer.
    pub async fn survey_with(
        &self,
        cluster: Option<&ClusterName>,
        controllers: &[String],
        expected: &[BrokerName],
    ) -> Result<Survey, TargetError> {
        let views = in_parallel(self.name_servers().to_vec(), |addr| self.view(addr)).await;
        let (groups, known) = merge(&views, cluster);
        let answering = views.iter().any(|view| view.info.is_ok());
        let unknown = groups.is_empty() && expected.is_empty();
        if let (Some(wanted), true, true) = (cluster, answering, unknown) {
            return Err(TargetError::NoSuchCluster {
                name: wanted.to_string(),
                known,
            });
        }
        let name_servers = sights(views)?;
        let groups = in_parallel(groups, |group| self.look(group)).await;
        let mut survey = Survey {
            name_servers,
            groups,
            controllers: Vec::new(),
        };
        let name = cluster.map_or("", ClusterName::as_str);
        for group in expected {
            survey.add_unregistered(name, group.as_str());
        }
        self.add_decisions(&mut survey, controllers, cluster.is_none())
            .await;
        Ok(survey)
    }

    async fn view(&self, addr: String) -> View {
        let (mut perms, mut roster) = (BTreeMap::new(), None);
        let read = Box::pin(self.cluster_info_at(&addr));
        let info = match self.asker().check(&addr, read).await {
            Ok(info) => self.roster_at(&addr, None).await.map(|found| {
                roster = found;
                info
            }),
            Err(error) => Err(error),
        };
        if info.is_ok() {
            let code = request_code::GET_ROUTEINFO_BY_TOPIC;
            let header = GetRoute {
                topic: system::SELF_TEST_TOPIC.into(),
                accept_standard_json_only: Some(true),
            };
            let request = request(code, &header);
            let route = self.fetch(&addr, request, TopicRouteData::from_json).await;
            let queues = route.map(|route| route.queue_datas).unwrap_or_default();
            perms.extend(queues.into_iter().map(|data| (data.broker_name, data.perm)));
        }
        View {
            addr,
            info,
            roster,
            perms,
        }
    }

    async fn look(&self, found: Found) -> GroupSight {
        let members = in_parallel(found.members, |(id, addr)| async move {
            let runtime = self
                .asker()
                .check(&addr, Box::pin(self.runtime(&addr)))
                .await;
            MemberSight { id, addr, runtime }
        })
        .await;
        let mut group = GroupSight {
            cluster: found.cluster,
            broker: found.broker,
            members,
            absent: found.absent,
            perm: found.perm,
            missing_on: found.missing_on,
            ..GroupSight::default()
        };
        let master = group.master().filter(|master| master.runtime.is_ok());
        if let Some(addr) = master.map(|master| master.addr.clone()) {
            // Servers of some versions or modes refuse these requests.
            group.replication = self.ha_status(&addr).await.ok();
            let epochs = self.epochs(&addr).await.ok();
            group.epoch = epochs
                .and_then(|cache| cache.epoch_list.iter().map(|entry| entry.epoch).max())
                .filter(|epoch| *epoch > 0);
        }
        group
    }
}

fn sights(views: Vec<View>) -> Result<Vec<NameServerSight>, TargetError> {
    if views.iter().any(|view| view.info.is_ok()) {
        let sight = |view: View| NameServerSight {
            addr: view.addr,
            keeps_roster: view.roster.is_some(),
            brokers: view.info.map(|info| {
                let groups = info.broker_addr_table.values();
                groups.map(|group| group.broker_addrs.len()).sum()
            }),
        };
        return Ok(views.into_iter().map(sight).collect());
    }
    let addresses = views.iter().map(|view| view.addr.clone()).collect();
    let mut causes: Vec<_> = views
        .into_iter()
        .filter_map(|view| view.info.err())
        .collect();
    // One that answers and refuses says more than several that are not there.
    let refusal = causes.iter().position(|error| error.code().is_some());
    Err(match refusal {
        Some(index) => NameServerError::Refused(causes.swap_remove(index)),
        None => NameServerError::NoneAnswers { addresses, causes },
    }
    .into())
}

/// A group as NameServers know it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Found {
    cluster: String,
    broker: String,
    members: Vec<(i64, String)>,
    absent: Vec<(i64, String)>,
    perm: Option<i32>,
    missing_on: Vec<String>,
}

/// All groups that any NameServer lists or expects, and the names of all clusters.
fn merge(views: &[View], wanted: Option<&ClusterName>) -> (Vec<Found>, Vec<String>) {
    let mut clusters = BTreeSet::new();
    let mut groups: BTreeMap<(String, String), BTreeMap<i64, String>> = BTreeMap::new();
    for (_, info) in infos(views) {
        clusters.extend(info.cluster_addr_table.keys().cloned());
        for data in info.broker_addr_table.values() {
            if wanted.is_some_and(|wanted| wanted.as_str() != data.cluster) {
                continue;
            }
            let key = (data.cluster.clone(), data.broker_name.clone());
            let members = groups.entry(key).or_default();
            for (id, addr) in &data.broker_addrs {
                members.entry(*id).or_insert_with(|| addr.clone());
            }
        }
    }
    for (name, group) in rosters(views).flat_map(|roster| &roster.groups) {
        let cluster = &group.entry.cluster;
        let is_listed = infos(views).any(|(_, info)| info.broker_addr_table.contains_key(name));
        if !is_listed {
            clusters.insert(cluster.clone());
            if wanted.is_none_or(|wanted| wanted.as_str() == cluster) {
                groups.entry((cluster.clone(), name.clone())).or_default();
            }
        }
    }
    let found = groups.into_iter().map(|((cluster, broker), members)| {
        let perms = views.iter().filter_map(|view| view.perms.get(&broker));
        let lacking =
            infos(views).filter(|(_, info)| !knows(info.broker_addr_table.get(&broker), &members));
        Found {
            absent: absent(views, &broker, &members),
            perm: perms.copied().reduce(|a, b| a & b),
            missing_on: lacking.map(|(addr, _)| addr.to_owned()).collect(),
            cluster,
            broker,
            members: members.into_iter().collect(),
        }
    });
    (found.collect(), clusters.into_iter().collect())
}

/// The members that a NameServer remembers and that are registered with none.
fn absent(views: &[View], broker: &str, registered: &BTreeMap<i64, String>) -> Vec<(i64, String)> {
    let groups = rosters(views).filter_map(|roster| roster.groups.get(broker));
    let mut absent = BTreeMap::new();
    for (id, addr) in groups.flat_map(|group| &group.entry.members) {
        let mut known = registered.iter().chain(&absent);
        if !known.any(|(other_id, other_addr)| other_id == id || other_addr == addr) {
            absent.insert(*id, addr.clone());
        }
    }
    absent.into_iter().collect()
}

fn rosters(views: &[View]) -> impl Iterator<Item = &Roster> {
    views.iter().filter_map(|view| view.roster.as_ref())
}

/// The NameServers that answered, with what they said.
fn infos(views: &[View]) -> impl Iterator<Item = (&str, &ClusterInfo)> {
    views
        .iter()
        .filter_map(|view| Some((view.addr.as_str(), view.info.as_ref().ok()?)))
}

fn knows(data: Option<&BrokerData>, members: &BTreeMap<i64, String>) -> bool {
    let mut all = members.iter();
    all.all(|(id, addr)| data.and_then(|data| data.broker_addrs.get(id)) == Some(addr))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_protocol::body::KvTable;

    fn view(addr: &str, info: &[u8], perms: &[(&str, i32)]) -> View {
        let perm = |(broker, perm): &(&str, i32)| ((*broker).to_owned(), *perm);
        View {
            addr: addr.to_owned(),
            info: Ok(ClusterInfo::from_json(info).unwrap()),
            roster: None,
            perms: perms.iter().map(perm).collect(),
        }
    }

    const BOTH: &[u8] = br#"{"brokerAddrTable":{
        "a":{"brokerAddrs":{0:"h:1",1:"h:2"},"brokerName":"a","cluster":"c"},
        "b":{"brokerAddrs":{0:"h:3"},"brokerName":"b","cluster":"d"}},
        "clusterAddrTable":{"c":["a"],"d":["b"]}}"#;
    const ONE: &[u8] = br#"{"brokerAddrTable":{
        "a":{"brokerAddrs":{0:"h:1"},"brokerName":"a","cluster":"c"}},
        "clusterAddrTable":{"c":["a"]}}"#;

    fn member(id: i64, pairs: &[(&str, &str)]) -> MemberSight {
        let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        MemberSight {
            id,
            addr: format!("h:{id}"),
            runtime: Ok(BrokerRuntime::from(&KvTable {
                table: pairs.iter().map(pair).collect(),
            })),
        }
    }

    fn dead(id: i64) -> MemberSight {
        MemberSight {
            id,
            addr: format!("h:{id}"),
            runtime: Err(AskError::NoMaster {
                broker: "a".to_owned(),
            }),
        }
    }

    fn group(members: Vec<MemberSight>) -> GroupSight {
        GroupSight {
            cluster: "c".to_owned(),
            broker: "a".to_owned(),
            members,
            absent: Vec::new(),
            perm: Some(6),
            replication: None,
            epoch: None,
            decided: None,
            missing_on: Vec::new(),
            is_sealed: false,
        }
    }

    #[test]
    fn what_one_name_server_lacks_is_found_and_permissions_hold_only_where_all_agree() {
        let views = [
            view("n1", BOTH, &[("a", 6), ("b", 6)]),
            view("n2", ONE, &[("a", 4)]),
        ];
        let (groups, clusters) = merge(&views, None);
        assert_eq!(clusters, ["c", "d"]);
        assert_eq!(groups.len(), 2);
        assert_eq!(groups[0].members.len(), 2);
        assert_eq!((groups[0].perm, groups[1].perm), (Some(4), Some(6)));
        assert_eq!(groups[0].missing_on, ["n2"]);
        assert_eq!(groups[1].missing_on, ["n2"]);
        let (only, _) = merge(&views, Some(&ClusterName::parse("d").unwrap()));
        assert_eq!(only.len(), 1);
        assert_eq!(only[0].broker, "b");
    }

    #[test]
    fn a_group_is_writable_by_its_master_alone_and_readable_by_any_member() {
        let healthy = group(vec![member(0, &[]), member(1, &[])]);
        assert_eq!(
            (healthy.is_readable(), healthy.is_writable()),
            (Some(true), Some(true))
        );
        let masterless = group(vec![dead(0), member(1, &[])]);
        assert_eq!(
            (masterless.is_readable(), masterless.is_writable()),
            (Some(true), Some(false))
        );
        let stopping = group(vec![member(0, &[("brokerActive", "false")])]);
        assert_eq!(stopping.is_readable(), Some(false));
        let full = group(vec![member(0, &[("storeWritable", "false")])]);
        assert_eq!(
            (full.is_readable(), full.is_writable()),
            (Some(true), Some(false))
        );
        let wiped = GroupSight {
            perm: Some(4),
            ..group(vec![member(0, &[])])
        };
        assert_eq!(
            (wiped.is_readable(), wiped.is_writable()),
            (Some(true), Some(false))
        );
        let untold = GroupSight {
            perm: None,
            ..group(vec![member(0, &[])])
        };
        assert_eq!(untold.is_writable(), None);
    }

    #[test]
    fn a_master_alone_is_in_sync_and_of_replicas_only_what_the_master_says_counts() {
        assert_eq!(group(vec![member(0, &[])]).in_sync(), Some((1, 1)));
        let mut three = group(vec![member(0, &[]), member(1, &[]), member(2, &[])]);
        assert_eq!(three.in_sync(), None);
        three.replication = Some(HaRuntimeInfo {
            in_sync_slave_nums: 1,
            ..HaRuntimeInfo::default()
        });
        assert_eq!(three.in_sync(), Some((2, 3)));
        assert_eq!(group(vec![dead(0), member(1, &[])]).in_sync(), None);
    }

    #[test]
    fn lag_is_of_the_slowest_replica_and_never_negative() {
        let end = |id, end| member(id, &[("commitLogMaxOffset", end)]);
        let lag = |members| group(members).lag_bytes();
        assert_eq!(
            lag(vec![end(0, "100"), end(1, "90"), end(2, "40")]),
            Some(60)
        );
        assert_eq!(lag(vec![end(0, "100"), end(1, "120")]), Some(0));
        assert_eq!(lag(vec![end(0, "100")]), None);
        assert_eq!(lag(vec![dead(0), end(1, "1")]), None);
    }
}

//! The part of `admin status` about controllers and replicas.
//!
//! **Invariant:** who is in sync and who was master when is the controllers' word; how far a replica
//! is behind is its own.

use jiff::Timestamp;
use rmq_admin::{ControllerSight, GroupSight, Quorum};
use rmq_protocol::body::{LogTrust, ReplicaIdentity};
use rmq_types::health::Impairment;
use serde::Serialize;

use super::{
    output::{Table, cell, table, visible},
    status::BrokerGroupView,
};

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ControllerView {
    address: String,
    /// None if it does not answer.
    leads: Option<bool>,
    /// Whether it claims to lead although no majority follows it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unconfirmed: bool,
}

impl ControllerView {
    pub(super) fn of(sight: &ControllerSight, quorum: &Quorum) -> Self {
        let claims = sight.belief.as_ref().ok().map(|belief| belief.leads);
        let is_rival = quorum.is_lost() || quorum.rivals.contains(&sight.addr);
        Self {
            address: sight.addr.clone(),
            leads: claims.map(|claims| claims && !is_rival),
            unconfirmed: claims == Some(true) && is_rival,
        }
    }

    /// None if it does not respond.
    pub(super) fn role(&self) -> Option<&'static str> {
        Some(match self.leads? {
            true => "leader",
            false if self.unconfirmed => "unconfirmed",
            false => "follower",
        })
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReplicationView {
    replicas: Vec<ReplicaView>,
    read_routing: ReadRoutingView,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_change: Option<ChangeView>,
}

/// Where readers go that lag, as the master says.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct ReadRoutingView {
    /// `Automatic` or `Off`.
    mode: Option<String>,
    /// Consumer groups that lag, each with the broker it was sent to and why.
    choices: Vec<String>,
}

impl ReadRoutingView {
    fn of(group: &GroupSight) -> Self {
        let master = group.master_runtime();
        let choices = master
            .into_iter()
            .flat_map(|it| it.read_choices.split("; "));
        let choices = choices.filter(|choice| !choice.is_empty());
        Self {
            mode: master.and_then(|it| it.read_routing.clone()),
            choices: choices.map(str::to_owned).collect(),
        }
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ReplicaView {
    /// Its id at the controllers, which it keeps as master.
    id: i64,
    address: String,
    role: &'static str,
    alive: bool,
    in_sync: bool,
    lag_bytes: Option<i64>,
    /// What it needs next is not in the master's log any more.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    too_far_behind: bool,
    /// Why it cannot use its volume, in its own words.
    #[serde(skip_serializing_if = "Option::is_none")]
    storage_fault: Option<String>,
    /// The word of the STATE column.
    state: &'static str,
    log_end: Option<i64>,
    /// Whether an election may rely on its log, and why not; none if the controllers do not report it.
    trusted: Option<bool>,
    trust: Option<LogTrust>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ChangeView {
    at: Option<String>,
    epoch: i32,
    from: i64,
    to: i64,
    unclean: bool,
    /// What was wrong with the previous master, if it was replaced while it ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<Impairment>,
}

fn last_change(group: &GroupSight) -> Option<ChangeView> {
    let (from, to, election) = group.master_changes().pop()?;
    let at = Timestamp::from_millisecond(election.at).ok();
    Some(ChangeView {
        at: at.map(|at| at.to_string()),
        epoch: election.epoch,
        from,
        to,
        unclean: election.unclean,
        cause: election.cause,
    })
}

impl ReplicationView {
    /// None without controllers.
    pub(super) fn of(group: &GroupSight) -> Option<Self> {
        let members = group.replicas();
        if group.decided.is_none() && members.is_empty() {
            return None;
        }
        let master = group.master_id();
        let master = members
            .iter()
            .find(|(member, _)| Some(member.broker_id) == master);
        let master = master.map(|(master, _)| master);
        let replicas = members.iter();
        let replicas =
            replicas.map(|(member, in_sync)| ReplicaView::of(group, member, *in_sync, master));
        Some(Self {
            read_routing: ReadRoutingView::of(group),
            last_change: last_change(group),
            replicas: replicas.collect(),
        })
    }
}

impl ReplicaView {
    fn of(
        group: &GroupSight,
        member: &ReplicaIdentity,
        in_sync: bool,
        master: Option<&ReplicaIdentity>,
    ) -> Self {
        // The address of a replaced id belongs to another member.
        let runtime = |one: &ReplicaIdentity| {
            group
                .runtime_at(&one.broker_address)
                .filter(|_| !one.replaced)
        };
        let end = |one: &ReplicaIdentity| {
            let own = runtime(one).and_then(|own| own.log_end);
            own.or(one.log.map(|log| log.end))
        };
        let kept_from = master.and_then(|master| runtime(master)?.log_start);
        let (log_end, trust) = (end(member), member.log.map(|log| log.trust));
        let stays_out = matches!(trust, Some(LogTrust::Diverged | LogTrust::Foreign));
        // An empty replica begins wherever the master's log does.
        let too_far_behind =
            !in_sync && !stays_out && log_end.is_some_and(|own| own > 0 && Some(own) < kept_from);
        let state = match trust {
            _ if member.replaced => "replaced",
            _ if !member.alive => "not alive",
            Some(LogTrust::Diverged) => "diverged",
            Some(LogTrust::Foreign) => "foreign",
            _ if member.log.is_some_and(|log| log.storage_failed) => "storage failed",
            _ if master.is_none() => "waiting",
            _ if in_sync => "in sync",
            _ if too_far_behind => "too far behind",
            _ => "catching up",
        };
        let leads = master.is_some_and(|master| master.broker_id == member.broker_id);
        let ends = master.and_then(end).zip(log_end).filter(|_| !stays_out);
        Self {
            id: member.broker_id,
            address: member.broker_address.clone(),
            role: if leads { "master" } else { "replica" },
            alive: member.alive,
            in_sync,
            lag_bytes: ends.map(|(master, own)| master.saturating_sub(own).max(0)),
            too_far_behind,
            storage_fault: runtime(member).and_then(|own| own.storage_fault.clone()),
            state,
            log_end,
            trusted: trust.map(|trust| trust == LogTrust::Trusted),
            trust,
        }
    }
}

/// The tables, if there is anything to show.
pub(super) fn text(controllers: &[ControllerView], groups: &[BrokerGroupView]) -> Vec<String> {
    let mut parts = Vec::new();
    if !controllers.is_empty() {
        let rows = controllers.iter().map(|controller| {
            let role = controller.role().unwrap_or("unreachable");
            [controller.address.clone(), role.to_owned()]
        });
        parts.push(table(["CONTROLLER", "ROLE"], rows));
    }
    let ruled = groups.iter().filter_map(|group| {
        let replication = group.replication.as_ref()?;
        Some((group.broker.as_str(), replication))
    });
    let ruled: Vec<(&str, &ReplicationView)> = ruled.collect();
    if ruled.is_empty() {
        return parts;
    }
    let rows = ruled
        .iter()
        .flat_map(|(broker, all)| all.replicas.iter().map(move |it| (broker, it)));
    let replicas = Table::of(rows)
        .column("BROKER", |(broker, _)| broker)
        .column("ID", |(_, it)| it.id)
        .column("ADDRESS", |(_, it)| &it.address)
        .column("ROLE", |(_, it)| it.role)
        .column("STATE", |(_, it)| it.state)
        .column("LAG", |(_, it)| cell(it.lag_bytes))
        .column("LOG END", |(_, it)| cell(it.log_end))
        .column("TRUST", |(_, it)| {
            cell(it.trust.map(|it| format!("{it:?}")))
        })
        .render();
    parts.push(replicas);
    let lines: Vec<String> = ruled
        .iter()
        .flat_map(|(broker, replication)| remarks(broker, replication))
        .collect();
    if !lines.is_empty() {
        parts.push(lines.join("\n"));
    }
    parts
}

/// What else is to be said of a group: its last change of master, and replicas and readers that lag.
fn remarks(broker: &str, replication: &ReplicationView) -> Vec<String> {
    let last = replication.last_change.as_ref();
    let mut lines: Vec<String> = last.map(|last| change(broker, last)).into_iter().collect();
    for replica in replication.replicas.iter().filter(|one| one.too_far_behind) {
        lines.push(format!(
            "{broker}: replica {} cannot catch up because the master has deleted the data it \
             needs. It sets its log aside and copies the whole log again. If it or its master is \
             Java's, stop it, empty its data directory and restart \
             it (on Kubernetes, use a ReplaceReplica operation)",
            replica.id
        ));
    }
    for replica in &replication.replicas {
        if let Some(fault) = &replica.storage_fault {
            let (id, fault) = (replica.id, visible(fault));
            lines.push(format!(
                "{broker}: member {id} has a storage fault: {fault}"
            ));
        }
    }
    let routing = &replication.read_routing;
    if !routing.choices.is_empty() {
        let choices = routing.choices.join("; ");
        lines.push(format!(
            "{broker}: lagging consumers are redirected to: {choices}"
        ));
    }
    lines
}

/// The last time that another broker became master.
fn change(broker: &str, last: &ChangeView) -> String {
    let (from, to) = (last.from, last.to);
    let at = last.at.as_ref();
    let at = at.map(|at| format!(" at {at}")).unwrap_or_default();
    let lost = if last.unclean {
        "; acknowledged messages may have been lost"
    } else {
        ""
    };
    let epoch = last.epoch;
    let why = last
        .cause
        .map(|cause| cause.describe(&format!("broker {from}")));
    let why = why.map(|why| format!(": {why}")).unwrap_or_default();
    format!("{broker}: master moved from {from} to {to}{at} (epoch {epoch}){why}{lost}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_protocol::body::{PastElection, ReplicaIdentity, ReplicasInfo};

    fn group() -> GroupSight {
        let member = |id: i64, alive: bool| ReplicaIdentity {
            alive,
            broker_address: format!("127.0.0.1:109{id}1"),
            broker_id: id,
            broker_name: "broker-0".to_owned(),
            ..ReplicaIdentity::default()
        };
        let election = |epoch: i32, master: i64| PastElection {
            at: 1_700_000_000_000,
            epoch,
            master_broker_id: Some(master),
            unclean: false,
            planned: false,
            ..PastElection::default()
        };
        GroupSight {
            cluster: "c".to_owned(),
            broker: "broker-0".to_owned(),
            members: Vec::new(),
            perm: Some(6),
            replication: None,
            epoch: Some(2),
            decided: Some(ReplicasInfo {
                in_sync_replicas: vec![member(2, true), member(3, true)],
                not_in_sync_replicas: vec![member(1, false)],
                master_address: Some("127.0.0.1:10921".to_owned()),
                master_broker_id: Some(2),
                master_epoch: 2,
                sync_state_set_epoch: 4,
                elections: vec![election(1, 1), election(2, 2), election(3, 2)],
                ..ReplicasInfo::default()
            }),
            absent: Vec::new(),
            missing_on: Vec::new(),
            is_sealed: false,
        }
    }

    #[test]
    fn members_are_shown_with_what_the_controllers_say_of_them() {
        let view = ReplicationView::of(&group()).unwrap();
        let ids: Vec<(i64, &str, bool)> = view
            .replicas
            .iter()
            .map(|replica| (replica.id, replica.role, replica.in_sync))
            .collect();
        assert_eq!(
            ids,
            [
                (1, "replica", false),
                (2, "master", true),
                (3, "replica", true)
            ]
        );
        assert_eq!(view.read_routing, ReadRoutingView::default());
        let last = view.last_change.unwrap();
        assert_eq!(
            change("broker-0", &last),
            "broker-0: master moved from 1 to 2 at 2023-11-14T22:13:20Z (epoch 2)"
        );
    }

    #[test]
    fn readers_that_lag_are_named_with_whom_they_ask() {
        let mut group = group();
        let said = [
            ("readRouting", "Automatic"),
            (
                "readRoutingChoices",
                "billing: 3 (Spread); mail: 0 (NobodyFit)",
            ),
        ];
        let table = said.map(|(name, value)| (name.to_owned(), value.to_owned()));
        group.members.push(rmq_admin::MemberSight {
            id: 0,
            addr: "127.0.0.1:10921".to_owned(),
            runtime: Ok(rmq_admin::BrokerRuntime::from(
                &rmq_protocol::body::KvTable {
                    table: table.into(),
                },
            )),
        });
        let view = ReplicationView::of(&group).unwrap();
        assert_eq!(view.read_routing.mode.as_deref(), Some("Automatic"));
        let lines = remarks("broker-0", &view);
        assert_eq!(
            lines[1],
            "broker-0: lagging consumers are redirected to: billing: 3 (Spread); mail: 0 (NobodyFit)"
        );
    }

    #[test]
    fn a_replica_whose_log_ends_before_the_masters_begins_is_named_with_the_remedy() {
        let member = |id, addr: &str, name: &str, value: &str| rmq_admin::MemberSight {
            id,
            addr: addr.to_owned(),
            runtime: Ok(rmq_admin::BrokerRuntime::from(
                &rmq_protocol::body::KvTable {
                    table: [(name.to_owned(), value.to_owned())].into(),
                },
            )),
        };
        for (end, stuck) in [("0", false), ("99", true), ("100", false)] {
            let mut group = group();
            group.members = vec![
                member(0, "127.0.0.1:10921", "commitLogMinOffset", "100"),
                member(1, "127.0.0.1:10911", "commitLogMaxOffset", end),
            ];
            let said = remarks("broker-0", &ReplicationView::of(&group).unwrap()).concat();
            assert_eq!(said.contains("replica 1 cannot catch up"), stuck, "{end}");
        }
    }

    #[test]
    fn a_storage_fault_is_shown_in_the_members_own_words() {
        let mut group = group();
        let fault = "cannot truncate the log: raise savedTailsMaxBytes";
        group.members.push(rmq_admin::MemberSight {
            id: 3,
            addr: "127.0.0.1:10931".to_owned(),
            runtime: Ok(rmq_admin::BrokerRuntime::from(
                &rmq_protocol::body::KvTable {
                    table: [("storageFault".to_owned(), fault.to_owned())].into(),
                },
            )),
        });
        let lines = remarks("broker-0", &ReplicationView::of(&group).unwrap());
        let wanted = format!("broker-0: member 3 has a storage fault: {fault}");
        assert!(lines.contains(&wanted), "{lines:?}");
    }

    #[test]
    fn a_group_without_controllers_has_nothing_to_say() {
        let mut alone = group();
        alone.decided = None;
        assert!(ReplicationView::of(&alone).is_none());
        assert!(text(&[], &[]).is_empty());
    }

    #[test]
    fn a_change_of_master_names_its_cause_also_after_a_time_without_one() {
        let mut group = group();
        let kind = rmq_types::health::ImpairmentKind::HungVolume;
        for winner in [Some(2), None] {
            let election = &mut group.decided.as_mut().unwrap().elections[1];
            election.cause = Some(Impairment { kind, millis: 4000 });
            election.master_broker_id = winner;
            let line = change("broker-0", &last_change(&group).unwrap());
            assert!(
                line.ends_with("): flushes on broker 1 have hung for 4 s"),
                "{line}"
            );
        }
    }
}

//! Carries a switchover out: one request for each action, with pauses between equal questions.
//!
//! **Invariant:** it ends within about a minute whatever happens, because every request has a
//! deadline and the machine bounds every step.

use std::time::Duration;

use itertools::Itertools as _;
use rmq_protocol::{
    body::ReplicasInfo,
    header::SendMessageV2,
    remoting::{request_code, response_code},
};
use rmq_types::{BrokerName, Moment, health::ImpairmentKind, system};
use tokio::time::{Instant, sleep};

use super::{
    Group, Member, Outcome, Report,
    machine::{Action, Election, Event, Switchover},
};
use crate::{
    AdminClient, AskError, Cause, Controllers, Elect, Fence,
    answers::in_parallel,
    client::{refused, request},
    decided::master_changes,
    is_own_topic,
    send::send_header,
};

/// Longest fence that a broker sets.
const FENCE_MILLIS: u32 = 10_000;
/// Between two equal questions.
const ASK_EVERY: Duration = Duration::from_millis(3);
/// Between two comparisons of whole tables, or surveys of the group.
const COMPARE_EVERY: Duration = Duration::from_millis(100);
/// Between two checks whether a member that has not responded hangs.
const HANG_CHECK_EVERY: Duration = Duration::from_millis(500);

impl AdminClient {
    /// Moves the master of a group to the broker with the id `to`, or to the best one.
    pub async fn switch_over(
        &self,
        controllers: &Controllers,
        group: &BrokerName,
        to: Option<i64>,
    ) -> Report {
        let report = self.attempt_switchover(controllers, group, to).await;
        let has_failed = matches!(
            report.outcome,
            Outcome::Refused(_) | Outcome::RolledBack { .. }
        );
        // An attempt that reached no controller has seen no epoch.
        if !has_failed || report.epoch == 0 || report.from.as_ref().is_some_and(Member::is_hung) {
            return report;
        }
        // The controllers hear of a hang only after some seconds, which the attempt has spent waiting for the master.
        let groups = controllers.groups(std::slice::from_ref(group)).await;
        let to = match groups.unwrap_or_default().get(group.as_str()) {
            Some(info) if has_hung_master(info) => to,
            Some(info) if has_replaced_hung_master(info, report.epoch) => info.master_broker_id,
            _ => return report,
        };
        self.attempt_switchover(controllers, group, to).await
    }

    async fn attempt_switchover(
        &self,
        controllers: &Controllers,
        group: &BrokerName,
        to: Option<i64>,
    ) -> Report {
        let started = Instant::now();
        let now = || Moment::from_millis(started.elapsed().as_millis() as u64);
        let operation = format!(
            "switchover-{group}-{}-{}",
            self.options.clock.now().millis(),
            std::process::id()
        );
        let driver = Driver {
            admin: self,
            controllers,
            group,
            operation,
        };
        let mut machine = Switchover::new(to);
        let mut action = Action::Look;
        loop {
            let event = driver.perform(&action).await;
            let next = machine.step(now(), event);
            if let Action::Finish(report) = next {
                return *report;
            }
            if next == action {
                let is_costly = matches!(next, Action::CompareTables { .. } | Action::Look);
                sleep(if is_costly { COMPARE_EVERY } else { ASK_EVERY }).await;
            } else {
                tracing::debug!(%group, ?next, "switchover");
            }
            action = next;
        }
    }

    /// A group as its controllers, its members and the NameServers describe it.
    pub async fn group_for_switchover(
        &self,
        controllers: &Controllers,
        group: &BrokerName,
    ) -> Result<Group, Cause> {
        let mut groups = controllers.groups(std::slice::from_ref(group)).await?;
        let info = groups
            .remove(group.as_str())
            .ok_or_else(|| format!("the controllers have no broker group {group}"))?;
        let members = in_parallel(members(&info), |mut member| async move {
            if member.alive && !member.is_hung() {
                let addr = &member.addr;
                let both = Box::pin(async { tokio::join!(self.epochs(addr), self.runtime(addr)) });
                let Some((epochs, runtime)) = unless_hung(controllers, group, addr, both).await
                else {
                    return Ok(member);
                };
                // Only the member can say what it is: the controllers report a Java broker's log too.
                member.logs_tables = runtime.is_ok_and(|it| it.rmq_version.is_some());
                match epochs {
                    // Without its log end, the member would be reported as not responding.
                    Err(error) if error.is_denial() => return Err(error),
                    epochs => member.log_end = epochs.ok().map(|epochs| epochs.max_offset),
                }
            }
            Ok(member)
        })
        .await;
        let members = members.into_iter().collect::<Result<_, AskError>>()?;
        let lacking_on = match &info.master_address {
            Some(addr) => self.lacking(group, addr).await,
            None => Vec::new(),
        };
        Ok(Group {
            epoch: info.master_epoch,
            master: info.master_broker_id,
            members,
            lacking_on,
        })
    }

    /// NameServers that answer and have another master of the group, or none.
    async fn lacking(&self, group: &BrokerName, master: &str) -> Vec<String> {
        let mut round = self
            .asker()
            .at_once(self.name_servers(), |addr| self.cluster_info_at(addr));
        let lacks = |info: &rmq_protocol::body::ClusterInfo| {
            let data = info.broker_addr_table.get(group.as_str());
            data.and_then(|data| data.broker_addrs.get(&0))
                .is_none_or(|known| known != master)
        };
        let mut lacking = Vec::new();
        let read = async {
            while let Some((addr, outcome)) = round.next().await {
                let Ok(info) = outcome else { continue };
                round.have_enough();
                if lacks(&info) {
                    lacking.push(addr.to_owned());
                }
            }
        };
        // A switchover goes on without NameServers.
        let _ = tokio::time::timeout(Duration::from_secs(2), read).await;
        lacking.sort();
        lacking
    }

    /// Sends one small message to the broker's own topic, which nobody reads.
    pub(crate) async fn try_write(&self, group: &BrokerName, addr: &str) -> Result<(), String> {
        let code = request_code::SEND_MESSAGE_V2;
        let header = SendMessageV2 {
            // No broker may create the topic for this send.
            default_topic: "".into(),
            born_timestamp: self.options.clock.now().millis(),
            ..send_header(group.as_str(), (group.as_str(), 0), "")
        };
        let send = request(code, &header).with_body("switchover");
        let answer = self.exchange(addr, send).await;
        let answer = answer.map_err(|error| error.to_string())?;
        match answer.code {
            response_code::SUCCESS => Ok(()),
            // The topic can be switched off: then the broker's own word must do.
            response_code::TOPIC_NOT_EXIST | response_code::NO_PERMISSION => {
                let status = self.ha_status(addr).await;
                match status {
                    Ok(status) if status.master => Ok(()),
                    Ok(_) => Err(format!("{addr} is not the master yet")),
                    Err(error) => Err(error.to_string()),
                }
            }
            _ => Err(refused(addr, code, answer).to_string()),
        }
    }
}

/// Gives up a request to the member at `addr` once the controllers report that it hangs.
async fn unless_hung<T>(
    controllers: &Controllers,
    group: &BrokerName,
    addr: &str,
    request: impl Future<Output = T>,
) -> Option<T> {
    let hang = Box::pin(async {
        loop {
            sleep(HANG_CHECK_EVERY).await;
            let groups = controllers.groups(std::slice::from_ref(group)).await;
            let all = groups.unwrap_or_default().get(group.as_str()).map(members);
            if all
                .unwrap_or_default()
                .iter()
                .any(|it| it.addr == addr && it.is_hung())
            {
                return;
            }
        }
    });
    tokio::select! {
        response = request => Some(response),
        () = hang => None,
    }
}

fn has_hung_master(info: &ReplicasInfo) -> bool {
    let mut members = members(info).into_iter();
    members.any(|it| Some(it.id) == info.master_broker_id && it.is_hung())
}

fn has_replaced_hung_master(info: &ReplicasInfo, since_epoch: i32) -> bool {
    master_changes(info).last().is_some_and(|(.., election)| {
        let kind = election.cause.map(|cause| cause.kind);
        election.epoch > since_epoch && kind == Some(ImpairmentKind::HungVolume)
    })
}

fn members(info: &ReplicasInfo) -> Vec<Member> {
    let changes = &master_changes(info);
    let of = |in_sync: bool| {
        move |replica: &rmq_protocol::body::ReplicaIdentity| {
            let left = changes
                .iter()
                .rfind(|(from, ..)| *from == replica.broker_id);
            let cause = left.and_then(|(.., election)| election.cause);
            let mut member = Member {
                id: replica.broker_id,
                addr: replica.broker_address.clone(),
                alive: replica.alive,
                in_sync,
                log_end: None,
                logs_tables: false,
                impairment: replica.log.and_then(|log| log.impairment),
                was_slow: cause.is_some_and(|cause| cause.kind.is_slowness()),
            };
            // It is not asked, because it may not respond. No Java broker reports a hang.
            if member.is_hung() {
                member.log_end = replica.log.map(|log| log.end);
                member.logs_tables = true;
            }
            member
        }
    };
    let in_sync = info.in_sync_replicas.iter().map(of(true));
    let all = in_sync.chain(info.not_in_sync_replicas.iter().map(of(false)));
    all.sorted_by_key(|member| member.id).collect()
}

struct Driver<'a> {
    admin: &'a AdminClient,
    controllers: &'a Controllers,
    group: &'a BrokerName,
    operation: String,
}

impl Driver<'_> {
    async fn perform(&self, action: &Action) -> Event {
        let (admin, group) = (self.admin, self.group);
        match action {
            // Finished switchovers are not driven on.
            Action::Look | Action::Finish(_) => {
                let seen = admin.group_for_switchover(self.controllers, group).await;
                Event::Seen(seen.map_err(|why| why.to_string()))
            }
            Action::Fence { addr, epoch } => {
                let fence = self.fence(*epoch, FENCE_MILLIS);
                Event::Fenced(self.set_fence(addr, &fence).await)
            }
            Action::AskEnd { addr } => {
                let epochs = admin.epochs(addr).await;
                Event::End(epochs.ok().map(|epochs| epochs.max_offset))
            }
            Action::CompareTables { from, to } => {
                let compared = self.uncopied(from, to).await;
                Event::Uncopied(compared.map_err(Cause::from))
            }
            Action::Elect { id, epoch } | Action::Depose { id, epoch } => {
                let wanted = Elect {
                    id: Some(*id),
                    expected_epoch: Some(*epoch),
                    acknowledge_data_loss: false,
                };
                // Nobody else has checked the successor of a hung master, whatever the controllers' settings allow.
                let consent = matches!(action, Action::Depose { .. }).then_some(false);
                let elected = self.controllers.elect_with(group, &wanted, consent).await;
                Event::Elected(match elected {
                    Ok(elected) => Election::Held(elected.epoch),
                    // A majority may decide after the leader gave up waiting for it.
                    Err(error)
                        if error.is_unsent()
                            || error
                                .code()
                                .is_some_and(|code| code != response_code::SYSTEM_ERROR) =>
                    {
                        Election::Refused(error.into())
                    }
                    Err(error) => Election::Unknown(error.to_string()),
                })
            }
            Action::Write { addr } => Event::Written(admin.try_write(group, addr).await),
            Action::AskRoutes { addr } => Event::Routed(admin.lacking(group, addr).await),
            Action::Lift { addr, epoch } => {
                // What is not lifted ends by itself.
                let _ = self.set_fence(addr, &self.fence(*epoch, 0)).await;
                Event::Lifted
            }
        }
    }

    /// The topics and groups whose last change on the broker at `from` has not reached the one at `to`.
    async fn uncopied(&self, from: &str, to: &str) -> Result<Vec<String>, AskError> {
        let admin = self.admin;
        let cluster = admin.epochs(from).await?.cluster_name;
        let wanted = admin.topic_configs_at(from).await?;
        let has = admin.topic_configs_at(to).await?;
        let topics = wanted.keys().merge(has.keys()).dedup().filter(|&name| {
            if name.starts_with(system::RETRY_PREFIX) || name.starts_with(system::DLQ_PREFIX) {
                // A Java replica creates and changes these by itself, as it creates groups.
                return !has.contains_key(name);
            }
            !is_own_topic(name, &cluster, self.group.as_str()) && has.get(name) != wanted.get(name)
        });
        let mut uncopied: Vec<_> = topics.map(|name| format!("topic {name}")).collect();
        let mut groups = admin.groups_at(from).await?;
        let has = admin.groups_at(to).await?;
        groups.retain(|name, group| !system::is_system_group(name) && has.get(name) != Some(group));
        uncopied.extend(groups.keys().map(|name| format!("group {name}")));
        Ok(uncopied)
    }

    async fn set_fence(&self, addr: &str, fence: &Fence) -> Result<i64, Cause> {
        let request = Box::pin(self.admin.fence_writes(addr, fence));
        let fenced = unless_hung(self.controllers, self.group, addr, request).await;
        Ok(fenced.ok_or_else(|| format!("the volume of {addr} hangs"))??)
    }

    fn fence(&self, epoch: i32, millis: u32) -> Fence {
        Fence {
            operation: self.operation.clone(),
            epoch,
            millis,
        }
    }
}

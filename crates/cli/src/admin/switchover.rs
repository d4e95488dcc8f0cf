//! `admin switchover`: moves the master of a group to another member, without losing a message.

use anyhow::bail;
use rmq_admin::switchover::{Member, Outcome, Report};
use rmq_admin::{AdminClient, Controllers};
use rmq_protocol::body::ReplicasInfo;
use rmq_protocol::remoting::response_code::CONTROLLER_ELECT_MASTER_FAILED;
use rmq_types::BrokerName;
use serde::Serialize;

use super::{
    advice::{Advice as _, advise},
    controller::ControllersArgs,
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct SwitchoverArgs {
    /// Name or index of the broker group, as shown by `admin status`
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: BrokerName,
    /// ID that the controllers assigned to the new master [default: the replica with the least lag]
    #[arg(long, value_name = "ID")]
    to: Option<i64>,
    #[command(flatten)]
    controllers: ControllersArgs,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SwitchoverView {
    group: String,
    /// `completed`, `alreadyMaster`, `refused`, `rolledBack` or `unverified`.
    outcome: &'static str,
    from: Option<MemberView>,
    to: Option<MemberView>,
    epoch: i32,
    /// End of the log when writes stopped.
    fenced_offset: Option<i64>,
    /// From then until a write was taken again.
    pause_millis: Option<u64>,
    /// Why it is not completed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reasons: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct MemberView {
    id: i64,
    address: String,
}

pub(super) async fn run(
    admin: &AdminClient,
    args: &SwitchoverArgs,
    out: Output,
) -> anyhow::Result<()> {
    let controllers = args.controllers.find(admin).await?;
    let name = super::broker_group::resolve(admin, args.group.as_str()).await?;
    controllers.leader().await.map_err(advise)?;
    let report = admin.switch_over(&controllers, &name, args.to).await;
    let view = view(&name, report);
    out.answer(&view, text)?;
    match view.outcome {
        "completed" | "alreadyMaster" => Ok(()),
        outcome => bail!(
            "the switchover did not complete ({outcome}): {}",
            view.reasons.join("; ")
        ),
    }
}

fn view(group: &BrokerName, report: Report) -> SwitchoverView {
    let (outcome, reasons) = match report.outcome {
        Outcome::Completed => ("completed", Vec::new()),
        Outcome::AlreadyMaster => ("alreadyMaster", Vec::new()),
        Outcome::Refused(reasons) => ("refused", reasons),
        Outcome::RolledBack { step, why } => ("rolledBack", vec![format!("while {step}: {why}")]),
        Outcome::Unverified { why } => ("unverified", vec![why]),
    };
    let member = |member: Member| MemberView {
        id: member.id,
        address: member.addr,
    };
    SwitchoverView {
        group: group.to_string(),
        outcome,
        from: report.from.map(member),
        to: report.to.map(member),
        epoch: report.epoch,
        fenced_offset: report.fenced_offset,
        pause_millis: report.pause_millis,
        reasons,
    }
}

fn text(view: &SwitchoverView) -> String {
    let group = &view.group;
    let named = |member: &Option<MemberView>| match member {
        Some(member) => format!("broker {} ({})", member.id, member.address),
        None => "no broker".to_owned(),
    };
    let (from, to) = (named(&view.from), named(&view.to));
    match view.outcome {
        "completed" if view.fenced_offset.is_none() => format!(
            "{group}: {to} is master in epoch {}, replacing {from}\nthe old master's volume hung, \
             so the controllers fenced it and chose the successor",
            view.epoch
        ),
        "completed" => format!(
            "{group}: {to} is master in epoch {}, replacing {from}\nwrites paused for {} ms; the \
             new master had every message up to log offset {}",
            view.epoch,
            view.pause_millis.unwrap_or_default(),
            view.fenced_offset.unwrap_or_default()
        ),
        "alreadyMaster" => format!("{group}: {to} is already the master"),
        "refused" => format!("{group}: nothing was changed"),
        "rolledBack" => format!("{group}: {from} remains the master"),
        _ => format!(
            "{group}: an election was held; the current epoch is {}",
            view.epoch
        ),
    }
}

/// `admin elect`
#[derive(Debug, clap::Args)]
pub(super) struct ElectArgs {
    /// Name or index of the broker group
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: BrokerName,
    /// ID that the controllers assigned to the member to elect [default: a member that has every
    /// message]
    #[arg(long, value_name = "ID")]
    to: Option<i64>,
    /// Elect the member without waiting, even if it lacks acknowledged messages; members that have
    /// those messages save and then truncate them. To resolve a diverged member, elect either it or
    /// the current master
    #[arg(long, requires = "to")]
    acknowledge_data_loss: bool,
    #[command(flatten)]
    controllers: ControllersArgs,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ElectView {
    group: String,
    master: MemberView,
    epoch: i32,
}

pub(super) async fn elect(
    admin: &AdminClient,
    args: &ElectArgs,
    out: Output,
) -> anyhow::Result<()> {
    let controllers = args.controllers.find(admin).await?;
    let name = super::broker_group::resolve(admin, args.group.as_str()).await?;
    let wanted = rmq_admin::Elect {
        id: args.to,
        expected_epoch: None,
        acknowledge_data_loss: args.acknowledge_data_loss,
    };
    let elected = controllers.elect(&name, &wanted).await;
    let elected = match elected {
        Ok(elected) => elected,
        Err(error) => {
            let mut said = error.advised();
            if error.code() == Some(CONTROLLER_ELECT_MASTER_FAILED) && !args.acknowledge_data_loss {
                let groups = controllers.groups(std::slice::from_ref(&name)).await;
                let group = groups.ok().and_then(|mut all| all.remove(name.as_str()));
                said = format!("{said}; {}", next_step(&name, &group.unwrap_or_default()));
            }
            bail!("no master was elected for {name}: {said}");
        }
    };
    let view = ElectView {
        group: name.to_string(),
        master: MemberView {
            id: elected.id,
            address: elected.addr,
        },
        epoch: elected.epoch,
    };
    out.answer(&view, |view| {
        format!(
            "{}: broker {} ({}) is master in epoch {}",
            view.group, view.master.id, view.master.address, view.epoch
        )
    })
}

/// What to do after a refused election. Java controllers give no cause.
fn next_step(name: &BrokerName, group: &ReplicasInfo) -> String {
    let elect = |id: &dyn std::fmt::Display| {
        format!("rocketmq admin elect --broker-group {name} --to {id} --acknowledge-data-loss")
    };
    let force =
        |command| format!("to accept the possible loss of acknowledged messages, run: {command}");
    if let Some(waiting) = &group.waiting {
        let (cause, command) =
            Controllers::explain_wait(waiting, &|id| format!("broker {id}"), &|id| elect(&id));
        return match command {
            Some(command) => format!("{cause}; {}", force(command)),
            None => cause,
        };
    }
    let down = group
        .in_sync_replicas
        .iter()
        .filter(|one| !one.alive && !one.replaced);
    let down: Vec<String> = down
        .map(|one| format!("broker {}", one.broker_id))
        .collect();
    if down.is_empty() {
        force(elect(&"ID"))
    } else {
        format!("start {}; {}", down.join(", "), force(elect(&"ID")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::output::json_line;

    fn report(outcome: Outcome) -> Report {
        let member = |id: i64, port: u16| Member {
            id,
            addr: format!("127.0.0.1:{port}"),
            ..Member::default()
        };
        Report {
            outcome,
            from: Some(member(1, 10911)),
            to: Some(member(2, 10921)),
            epoch: 5,
            fenced_offset: Some(4096),
            pause_millis: Some(34),
        }
    }

    fn shown(outcome: Outcome) -> SwitchoverView {
        view(&BrokerName::parse("broker-0").unwrap(), report(outcome))
    }

    #[test]
    fn a_switchover_tells_who_was_and_who_is_master_and_how_long_nobody_was() {
        let completed = shown(Outcome::Completed);
        assert_eq!(
            text(&completed),
            "broker-0: broker 2 (127.0.0.1:10921) is master in epoch 5, replacing broker 1 (127.0.0.1:10911)\nwrites paused for 34 ms; the new master had every message up to log offset 4096"
        );
        assert_eq!(
            json_line(&completed).unwrap(),
            "{\"group\":\"broker-0\",\"outcome\":\"completed\",\
             \"from\":{\"id\":1,\"address\":\"127.0.0.1:10911\"},\
             \"to\":{\"id\":2,\"address\":\"127.0.0.1:10921\"},\
             \"epoch\":5,\"fencedOffset\":4096,\"pauseMillis\":34}"
        );
    }

    #[test]
    fn one_that_was_given_up_says_where_and_why() {
        let back = shown(Outcome::RolledBack {
            step: "catching up",
            why: "broker 2 has 1 of 2 bytes".into(),
        });
        assert_eq!(
            back.reasons,
            ["while catching up: broker 2 has 1 of 2 bytes"]
        );
        assert!(text(&back).contains("broker 1 (127.0.0.1:10911) remains"));
    }

    #[test]
    fn a_refused_election_asks_to_start_only_members_that_are_down() {
        use rmq_protocol::body::{ReplicaIdentity, WaitCause, Waiting};
        let name = BrokerName::parse("g").unwrap();
        let member = |broker_id, alive| ReplicaIdentity {
            alive,
            broker_id,
            ..ReplicaIdentity::default()
        };
        let mut group = ReplicasInfo {
            in_sync_replicas: vec![member(1, true), member(2, false)],
            ..ReplicasInfo::default()
        };
        assert!(next_step(&name, &group).starts_with("start broker 2; "));
        group.in_sync_replicas[1].alive = true;
        assert!(!next_step(&name, &group).contains("start"));
        group.waiting = Some(Waiting {
            cause: WaitCause::ConflictingLogs,
            best: Some(2),
            ..Waiting::default()
        });
        let said = next_step(&name, &group);
        assert!(
            said.ends_with("elect --broker-group g --to 2 --acknowledge-data-loss"),
            "{said}"
        );
    }
}

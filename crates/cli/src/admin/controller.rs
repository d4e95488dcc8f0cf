//! `admin controller`: who the controllers are, who leads, and what they share.
//!
//! **Invariant:** controllers need not be named: brokers say which ones rule them. When no broker
//! answers, `--controllers` does.

use anyhow::Context as _;
use clap::Subcommand;
use rmq_admin::{AdminClient, ConfigMap, ControllerSight, Controllers, Quorum, split_addresses};
use rmq_types::{BrokerName, ClusterName};
use serde::Serialize;
use std::time::Duration;

use super::{
    advice::advise,
    output::{Output, Table, cell, table, visible},
};

/// How long a new controller may take to copy what the others have.
const CHANGE_MAX: Duration = Duration::from_mins(1);

/// Which controllers are meant.
#[derive(Debug, clap::Args)]
pub(super) struct ControllersArgs {
    /// Controller addresses as host:port, separated by ';' [default: the controllers that the
    /// brokers report]
    #[arg(long, value_name = "ADDRESSES")]
    controllers: Option<String>,
    /// Use the controllers of this cluster's brokers
    #[arg(short = 'c', long, value_name = "NAME")]
    cluster: Option<ClusterName>,
}

impl ControllersArgs {
    pub(super) async fn find(&self, admin: &AdminClient) -> anyhow::Result<Controllers> {
        if let Some(text) = &self.controllers {
            return Ok(admin.controllers_at(&split_addresses(text)));
        }
        let found = admin.find_controllers(self.cluster.as_ref()).await;
        found.map_err(advise)?.context(
            "no reachable broker uses controllers, and a group without controllers has a fixed \
             master; if the brokers are down, pass --controllers",
        )
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct ControllerArgs {
    #[command(flatten)]
    controllers: ControllersArgs,
    #[command(subcommand)]
    verb: Option<ControllerVerb>,
}

#[derive(Debug, Subcommand)]
enum ControllerVerb {
    /// List the controllers and show the leader (the default)
    List,
    /// Show or change the configuration that all controllers share
    Config {
        /// Keys to change, such as masterLeaseMillis=2000
        #[arg(value_name = "KEY=VALUE")]
        changes: Vec<String>,
    },
    /// Add a controller; start it first, with itself and the existing controllers in its peer list
    Add {
        /// ID and address of the controller, such as n3=host:9878
        #[arg(value_name = "ID=ADDRESS")]
        controller: String,
    },
    /// Remove a controller, whether it is running or lost
    Remove {
        /// ID of the controller, such as n3
        #[arg(value_name = "ID")]
        controller: String,
    },
    /// Remove permanently lost members of a broker group from the controllers' state
    Forget {
        /// Name or index of the broker group
        #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
        group: BrokerName,
        /// ID that the controllers assigned to the member; can be repeated
        #[arg(long, value_name = "ID", required = true)]
        id: Vec<i64>,
    },
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ControllersView {
    controllers: Vec<ControllerView>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ControllerView {
    id: Option<String>,
    address: String,
    /// `leader`, `follower`, or `unconfirmed` for a leader without a majority; none if it does not answer.
    role: Option<&'static str>,
    group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

#[derive(Debug, Serialize)]
struct ConfigView {
    config: ConfigMap,
}

pub(super) async fn run(
    admin: &AdminClient,
    args: &ControllerArgs,
    out: Output,
) -> anyhow::Result<()> {
    let controllers = args.controllers.find(admin).await?;
    match &args.verb {
        None | Some(ControllerVerb::List) => list(&controllers, out).await,
        Some(ControllerVerb::Config { changes }) => {
            if !changes.is_empty() {
                let keys = pairs(changes)?;
                controllers.set_config(&keys).await.map_err(advise)?;
            }
            let config = controllers.config().await.map_err(advise)?;
            out.answer(&ConfigView { config }, |view| {
                let rows = view.config.iter();
                table(["KEY", "VALUE"], rows.map(|(k, v)| [k.clone(), v.clone()]))
            })
        }
        Some(ControllerVerb::Add { controller }) => {
            let (id, address) = controller.split_once('=').with_context(|| {
                format!("{controller:?} is not in the form ID=ADDRESS, such as n3=host:9878")
            })?;
            let added = controllers.add(id, address, CHANGE_MAX).await;
            added.map_err(advise)?;
            out.remark(&format!("added controller {id}"));
            Ok(())
        }
        Some(ControllerVerb::Remove { controller }) => {
            let removed = controllers.remove(controller, CHANGE_MAX).await;
            removed.map_err(advise)?;
            out.remark(&format!(
                "removed controller {controller}: stop its process and delete its data"
            ));
            Ok(())
        }
        Some(ControllerVerb::Forget { group, id }) => {
            let group = super::broker_group::resolve(admin, group.as_str()).await?;
            controllers.forget(&group, id).await.map_err(advise)?;
            out.remark(&format!(
                "{group}: the members were removed from the controllers' state"
            ));
            Ok(())
        }
    }
}

fn pairs(changes: &[String]) -> anyhow::Result<ConfigMap> {
    let pair = |text: &String| {
        let (key, value) = text.split_once('=')?;
        Some((key.trim().to_owned(), value.trim().to_owned()))
    };
    changes
        .iter()
        .map(|text| pair(text).with_context(|| format!("{text:?} is not in the form KEY=VALUE")))
        .collect()
}

async fn list(controllers: &Controllers, out: Output) -> anyhow::Result<()> {
    let sights = controllers.look().await;
    let quorum = Quorum::of(&sights);
    out.answer(&view(&sights, &quorum), text)?;
    match quorum.explain() {
        Some(trouble) if quorum.has_failed() => anyhow::bail!("{}", visible(&trouble)),
        Some(trouble) => out.remark(&visible(&trouble)),
        None => {}
    }
    Ok(())
}

fn view(sights: &[ControllerSight], quorum: &Quorum) -> ControllersView {
    let one = |sight: &ControllerSight| {
        let belief = sight.belief.as_ref().ok();
        let own = belief.and_then(|belief| {
            let mut peers = belief.peers.iter();
            let (id, _) = peers.find(|(_, address)| *address == sight.addr)?;
            Some(id.clone())
        });
        ControllerView {
            id: own,
            address: sight.addr.clone(),
            role: super::replication::ControllerView::of(sight, quorum).role(),
            group: belief.map(|belief| belief.group.clone()),
            error: sight.belief.as_ref().err().map(ToString::to_string),
        }
    };
    ControllersView {
        controllers: sights.iter().map(one).collect(),
    }
}

fn text(view: &ControllersView) -> String {
    Table::of(&view.controllers)
        .column("ID", |it| cell(it.id.as_ref()))
        .column("ADDRESS", |it| &it.address)
        .column("ROLE", |it| cell(it.role.or(it.error.as_deref())))
        .render()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_admin::{AskError, ControllerBelief};

    #[test]
    fn each_controller_is_a_row_whether_it_answers_or_not() {
        let peer = |id: &str, addr: &str| (id.to_owned(), addr.to_owned());
        let belief = ControllerBelief {
            group: "g".to_owned(),
            leads: true,
            leader: Some(peer("n0", "a:1")),
            peers: vec![peer("n0", "a:1"), peer("n1", "b:1")],
            term: Some(3),
            is_empty: false,
        };
        let dead = AskError::NoMaster {
            broker: "x".to_owned(),
        };
        let sights = [
            ControllerSight {
                addr: "a:1".to_owned(),
                belief: Ok(belief),
            },
            ControllerSight {
                addr: "b:1".to_owned(),
                belief: Err(dead),
            },
        ];
        assert_eq!(
            text(&view(&sights, &Quorum::of(&sights))),
            "ID  ADDRESS  ROLE\nn0  a:1      unconfirmed\n-   b:1      broker group x has no master"
        );
    }

    #[test]
    fn changes_are_pairs() {
        let good = pairs(&["a=1".to_owned(), "b = x=y".to_owned()]).unwrap();
        assert_eq!(good["b"], "x=y");
        assert!(pairs(&["a".to_owned()]).is_err());
    }
}

//! Which cluster to talk to, how long to wait, and in which form to answer.
//!
//! **Invariant:** a context's credentials go only to its own cluster. A flag or a variable that names other NameServers
//! leaves the context out, and one that names a server which the cluster does not know is refused.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::ArgMatches;
use rmq_admin::{AddressError, AdminClient, AdminOptions, parse_addresses};
use rmq_config::typed;

use super::{advice::advise, output::Output};
use crate::context::{self, Chosen};
use crate::help::CONNECTION;
use crate::role::NAMESRV_VARIABLE;
use crate::say::say;

pub(crate) const CONTEXT_VARIABLE: &str = "ROCKETMQ_CONTEXT";
const NAMESRV_DEFAULT: &str = "127.0.0.1:9876";

/// Arguments of every verb.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct ConnectArgs {
    /// Context that has the cluster's addresses, TLS and credentials; '' for none [default: the
    /// current one, unless --namesrv or NAMESRV_ADDR names a cluster]
    #[arg(long, global = true, env = CONTEXT_VARIABLE, value_name = "CONTEXT", help_heading = CONNECTION)]
    context: Option<String>,
    /// NameServer addresses as host:port, separated by ';' [default: the NAMESRV_ADDR environment
    /// variable, those of the context, or 127.0.0.1:9876]
    #[arg(short = 'n', long, global = true, value_name = "ADDRESSES", help_heading = CONNECTION)]
    namesrv: Option<String>,
    /// Timeout of each request, in seconds
    #[arg(
        long,
        global = true,
        value_name = "SECONDS",
        help_heading = CONNECTION,
        default_value_t = 5,
        value_parser = crate::admin::time::seconds(1..=600)
    )]
    timeout: u64,
    /// Output format
    #[arg(short = 'o', long, global = true, value_enum, default_value_t = Output::Table)]
    output: Output,
    #[command(flatten)]
    security: crate::security::SecurityArgs,
    #[command(flatten)]
    named: NamedServers,
}

/// The addresses in the flags of the subcommands. It must be read before they are, which takes their values away.
#[derive(Debug, Default)]
struct NamedServers(Vec<String>);

impl clap::FromArgMatches for NamedServers {
    fn from_arg_matches(mut matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut named = Vec::new();
        while let Some((command, inner)) = matches.subcommand() {
            for id in inner.ids().map(clap::Id::as_str) {
                let is_list = id == "controllers" || (command, id) == ("copy-kv", "to");
                let values = inner.try_get_raw(id).ok().flatten().into_iter().flatten();
                let values = values.map(|value| value.to_string_lossy().into_owned());
                // Without a colon, `--broker` is the name of a group.
                named.extend(values.filter(|it| is_list || (id == "broker" && it.contains(':'))));
            }
            matches = inner;
        }
        Ok(Self(named))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|named| *self = named)
    }
}

impl clap::Args for NamedServers {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}

/// Reads a list of addresses, also in quotes or with full-width punctuation.
pub(crate) fn addresses(text: &str) -> Result<Vec<String>, AddressError> {
    parse_addresses(&typed::plain_addresses(text))
}

impl ConnectArgs {
    pub(crate) async fn client(&self) -> anyhow::Result<AdminClient> {
        let variable = std::env::var(NAMESRV_VARIABLE).unwrap_or_default();
        let given = match self.namesrv.as_deref() {
            // The resolver would take it for an IPv4 address.
            Some(number) if number.parse::<u32>().is_ok() => bail!(
                "-n is --namesrv and takes host:port, not {number}; for the last messages of a topic, \
                 write --from last:{number}"
            ),
            Some(text) => Some(addresses(text).context("--namesrv")?),
            None if variable.is_empty() => None,
            None => Some(addresses(&variable).context(NAMESRV_VARIABLE)?),
        };
        let chosen = self.context_for(given.as_deref())?;
        let name_servers = match (given, &chosen) {
            (Some(given), _) => given,
            (None, Some(chosen)) => own_name_servers(chosen)?,
            (None, None) => vec![NAMESRV_DEFAULT.to_owned()],
        };
        let security = match &chosen {
            Some(Chosen { name, context }) => {
                let resolved = self.security.resolve_over(context);
                resolved.with_context(|| format!("context {name}"))?
            }
            None => self.security.resolve()?,
        };
        let options = AdminOptions {
            timeout: Duration::from_secs(self.timeout),
            security,
            ..AdminOptions::default()
        };
        let admin = AdminClient::new(&name_servers, options);
        if let Some(chosen) = chosen.filter(|it| it.context.has_credentials()) {
            Box::pin(require_own_servers(&admin, &chosen, &self.named.0)).await?;
        }
        Ok(admin)
    }

    /// The context that applies beside the NameServers that a flag or a variable has `given`.
    fn context_for(&self, given: Option<&[String]>) -> anyhow::Result<Option<Chosen>> {
        let name = self.context.as_deref();
        if name == Some("") || (name.is_none() && given.is_some()) {
            return Ok(None);
        }
        let Some(chosen) = context::choose(name)? else {
            return Ok(None);
        };
        let own = own_name_servers(&chosen)?;
        let Some(other) = given.into_iter().flatten().find(|it| !own.contains(it)) else {
            return Ok(Some(chosen));
        };
        let name = chosen.name;
        // A forgotten variable must not redirect a command that names its cluster.
        ensure!(
            self.namesrv.is_some(),
            "{NAMESRV_VARIABLE} names {other}, which is not a NameServer of context {name}: unset the \
             variable, or pass --context ''"
        );
        say!("warning: context {name} is not used, because {other} is not one of its NameServers");
        Ok(None)
    }

    pub(crate) fn output(&self) -> Output {
        self.output
    }
}

/// Fails unless each of the `named` lists of addresses is of the context's cluster.
pub(crate) async fn require_own_servers(
    admin: &AdminClient,
    chosen: &Chosen,
    named: &[impl AsRef<str>],
) -> anyhow::Result<()> {
    let listed = chosen.context.servers.as_deref().map(addresses);
    let mut own = listed.transpose()?.unwrap_or_default();
    own.extend(own_name_servers(chosen)?);
    let mut unknown = Vec::new();
    for text in named {
        unknown.extend(
            addresses(text.as_ref())?
                .into_iter()
                .filter(|it| !own.contains(it)),
        );
    }
    if unknown.is_empty() {
        return Ok(());
    }
    let name = &chosen.name;
    let remedy = format!(
        "if it belongs to that cluster, list it with `rocketmq context set {name} --servers \
             ADDRESSES`, and otherwise pass --context ''"
    );
    let (_, cluster) = admin
        .cluster_info()
        .await
        .map_err(advise)
        .with_context(|| {
            format!(
                "cannot check that {} may get the credentials of context {name}; {remedy}",
                unknown[0]
            )
        })?;
    let groups = cluster.broker_addr_table.into_values();
    own.extend(groups.flat_map(|group| group.broker_addrs.into_values()));
    if let Some(other) = unknown.iter().find(|it| !own.contains(it)) {
        bail!(
            "{other} is not a known server of context {name}, so it gets no credentials; {remedy}"
        );
    }
    Ok(())
}

pub(crate) fn own_name_servers(chosen: &Chosen) -> anyhow::Result<Vec<String>> {
    addresses(&chosen.context.namesrv)
        .with_context(|| format!("namesrv of context {}", chosen.name))
}

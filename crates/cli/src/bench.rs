//! `rocketmq bench`: chooses the TLS and credentials of a run.
//!
//! **Invariant:** a context's credentials go only to servers of its own cluster.

use anyhow::Context as _;
use rmq_admin::{AdminClient, AdminOptions};
use rmq_net::ClientSecurity;

use crate::admin::connect::{CONTEXT_VARIABLE, own_name_servers, require_own_servers};
use crate::context::{self, Chosen};
use crate::say::say;
use crate::security::SecurityArgs;

#[derive(Debug, clap::Args)]
pub(crate) struct BenchArgs {
    #[command(flatten)]
    load: rmq_bench::BenchArgs,
    /// Context whose TLS and credentials to use; '' for none [default: the current one, if the servers are of its cluster]
    #[arg(long, global = true, env = CONTEXT_VARIABLE, value_name = "CONTEXT", help_heading = crate::help::CONNECTION)]
    context: Option<String>,
    #[command(flatten)]
    security: SecurityArgs,
}

pub(crate) fn run(args: BenchArgs) -> anyhow::Result<()> {
    let security = args.security()?;
    rmq_bench::run(args.load, security)?;
    crate::note_debug_build();
    Ok(())
}

impl BenchArgs {
    fn security(&self) -> anyhow::Result<ClientSecurity> {
        let name = self.context.as_deref();
        if name == Some("") || self.load.servers().is_empty() {
            return self.security.resolve();
        }
        match self.security_of(name) {
            Ok(Some(security)) => return Ok(security),
            Ok(None) => {}
            Err(error) if name.is_some() => return Err(error),
            // The run names its server itself, which may be of any cluster.
            Err(error) => say!(
                "warning: the current context is not used: {}",
                crate::one_line(&error)
            ),
        }
        self.security.resolve()
    }

    /// `None` without a context that has TLS or credentials.
    fn security_of(&self, name: Option<&str>) -> anyhow::Result<Option<ClientSecurity>> {
        let is_secured = |it: &Chosen| it.context.has_credentials() || it.context.uses_tls();
        let Some(chosen) = context::choose(name)?.filter(is_secured) else {
            return Ok(None);
        };
        let resolved = self.security.resolve_over(&chosen.context);
        let security = resolved.with_context(|| format!("context {}", chosen.name))?;
        let options = AdminOptions {
            security: security.clone(),
            ..AdminOptions::default()
        };
        crate::runtime::single()?.block_on(async {
            let admin = AdminClient::new(&own_name_servers(&chosen)?, options);
            require_own_servers(&admin, &chosen, &self.load.servers()).await
        })?;
        Ok(Some(security))
    }
}

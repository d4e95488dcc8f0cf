//! `admin archive`: the state of a running cluster's archive, and the requests that flush and seal it.
//!
//! **Invariant:** a group that does not respond stays in the table, marks the result as partial and
//! makes the exit code 1.

mod change;
#[cfg(test)]
mod tests;
pub(crate) mod text;

use anyhow::bail;
use rmq_admin::{AdminClient, ArchiveTrouble, ArchiveView, Scope};

use self::change::Goal;
use super::{advice::advise, output::Output, scope::ScopeArgs};

#[derive(Debug, clap::Subcommand)]
pub(super) enum ArchiveVerb {
    /// Show each broker group's recoverable window, lag, size, gaps and seal; fails if an archive
    /// is failing, behind or has a gap
    Status(ScopeArgs),
    /// Upload everything that is confirmed, and wait until it is in the archive
    Flush(ChangeArgs),
    /// Stop all writes and wait until the archive holds the end of each log, so that a standby can
    /// be promoted without loss
    Seal(ChangeArgs),
    /// Take the seal back and accept writes again; never do this after a standby was promoted
    Unseal {
        #[command(flatten)]
        args: ChangeArgs,
        /// Unseal although the archive holds a cluster that was restored from this one
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct ChangeArgs {
    #[command(flatten)]
    scope: ScopeArgs,
    /// Stop waiting after this many seconds without progress; the brokers carry on
    #[arg(
        long,
        value_name = "SECONDS",
        default_value_t = 60,
        value_parser = crate::admin::time::seconds(1..=86_400)
    )]
    wait: u64,
}

pub(super) async fn run(
    admin: &AdminClient,
    verb: &ArchiveVerb,
    out: Output,
) -> anyhow::Result<()> {
    let (goal, args) = match verb {
        ArchiveVerb::Status(scope) => {
            let scope = scope.scope_or(Scope::OnlyCluster);
            let view = admin.archive(&scope).await.map_err(advise)?;
            print(&view, out)?;
            return require_sound(&view);
        }
        ArchiveVerb::Flush(args) => (Goal::Flushed, args),
        ArchiveVerb::Seal(args) => (Goal::Sealed, args),
        ArchiveVerb::Unseal { args, force } => (Goal::Open { is_forced: *force }, args),
    };
    let (view, outcome) = Box::pin(change::pursue(admin, goal, args)).await?;
    print(&view, out)?;
    outcome
}

fn print(view: &ArchiveView, out: Output) -> anyhow::Result<()> {
    out.answer_with_gaps(view, &view.missing(), text::screen)
}

fn require_sound(view: &ArchiveView) -> anyhow::Result<()> {
    let mut troubles = view.troubles();
    troubles.retain(|(_, trouble)| match trouble {
        ArchiveTrouble::NoWindow => false,
        ArchiveTrouble::NotArchiving => view.is_on(),
        _ => true,
    });
    let line = |(group, trouble): &(&str, ArchiveTrouble<'_>)| text::trouble(group, *trouble);
    match troubles.as_slice() {
        [] => Ok(()),
        [only] => bail!("{}", line(only)),
        [first, rest @ ..] => bail!("{} (and {} more)", line(first), rest.len()),
    }
}

//! What the actions on topics, groups and users share: their previews and their results.

use rmq_admin::{Answers, AskError, TopicDeletion};
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    Owner,
    frame::{CommandLine, Context, Error, Outcome, Plan, Result},
};

/// The settings that an edit changes, named as in the spec of their Kubernetes object.
#[derive(Default, Serialize)]
pub(super) struct Differences(Vec<Value>);

impl Differences {
    /// Notes a setting, and returns the wanted value if it differs from the current one.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "most values are numbers and flags"
    )]
    pub(super) fn compare<T: PartialEq + Serialize>(
        &mut self,
        setting: &str,
        from: T,
        wanted: Option<T>,
    ) -> Option<T> {
        let to = wanted.filter(|to| *to != from)?;
        self.0
            .push(json!({ "setting": setting, "from": from, "to": to }));
        Some(to)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The operator would undo a change to what an object manages, so the page shows YAML instead.
pub(super) fn refuse_owned(plan: Plan, owner: &Owner) -> Plan {
    plan.refuse(format!(
        "the Kubernetes object {}/{} manages this; change that object instead",
        owner.namespace, owner.name
    ))
}

/// A command about `name` in the console's cluster.
pub(super) fn command(cx: &Context, verb: &str, name: &str) -> CommandLine {
    CommandLine::new(verb)
        .arg(name)
        .optional("--cluster", cx.cluster())
}

/// Completes the plan of a `topic alter` that may delete messages: shortening needs the permission to delete, and a
/// guarded change is confirmed by the topic's name.
pub(super) fn confirm_shortening(
    cx: &Context,
    (plan, command): (Plan, CommandLine),
    topic: &str,
    Shortening {
        shortens,
        is_guarded,
    }: Shortening,
) -> Result<Plan> {
    if shortens {
        cx.require_permission("topic.delete", topic)?;
    }
    let plan = plan.command(command.flag("--yes", is_guarded));
    Ok(if is_guarded {
        plan.ask_for_name()
    } else {
        plan
    })
}

/// What the masters say about a change of how long something is kept.
#[derive(Clone, Copy)]
pub(super) struct Shortening {
    pub(super) shortens: bool,
    /// It may delete something, or a master could not say.
    pub(super) is_guarded: bool,
}

/// How a change went on each server.
#[derive(Default, Serialize)]
pub(super) struct Applied {
    servers: Vec<ServerOutcome>,
}

#[derive(Serialize)]
struct ServerOutcome {
    server: String,
    error: Option<String>,
}

impl Applied {
    /// Fails if no broker made the change.
    pub(super) fn of<T>(answers: &Answers<T>) -> Result<Self> {
        Error::unless_any(answers)?;
        let mut applied = Self::default();
        for answer in answers {
            applied.add(
                answer.target.label(),
                answer.outcome.as_ref().err().map(AskError::to_string),
            );
        }
        Ok(applied)
    }

    /// Records a server's outcome. Its first error stays.
    pub(super) fn add(&mut self, server: &str, error: Option<String>) {
        match self.servers.iter_mut().find(|known| known.server == server) {
            Some(known) => known.error = known.error.take().or(error),
            None => self.servers.push(ServerOutcome {
                server: server.to_owned(),
                error,
            }),
        }
    }

    pub(super) fn add_deletion(&mut self, deletion: &TopicDeletion) {
        for (target, error) in deletion.brokers.failures() {
            self.add(target.label(), Some(error.to_string()));
        }
        for answer in &deletion.name_servers {
            self.add(
                &format!("NameServer {}", answer.addr),
                answer.outcome.as_ref().err().map(AskError::to_string),
            );
        }
    }

    pub(super) fn outcome(&self) -> Outcome {
        let failed = self.servers.iter().filter(|one| one.error.is_some());
        Outcome::new(self).left_out(failed.map(|one| one.server.clone()).collect())
    }
}

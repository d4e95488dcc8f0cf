//! `kubectl rmq confirm`: the changes that wait for consent, and their approval.
//!
//! **Invariant:** a token is written only if the user named it or answered yes to it, and only to the object whose
//! status shows it. Without a terminal, nothing is asked.

use super::Server;
use crate::admin::output::Output;
use crate::say::{say, user_agrees, visible};
use anyhow::{Context as _, ensure};
use kube::api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use rmq_operator::model::Consent;
use rmq_operator_api::keys::ANNOTATION_CONFIRM;
use rmq_operator_api::{
    AclPolicy, ConsumerGroup, PendingConfirmation, RocketMQCluster, Topic, User,
};
use serde::{Deserialize as _, Serialize};
use serde_json::json;
use std::io::{IsTerminal as _, stderr, stdin, stdout};

/// `kubectl rmq confirm`
#[derive(Debug, clap::Args)]
pub(super) struct ConfirmArgs {
    /// Approve the changes with these tokens without asking [default: ask at a terminal, otherwise only list]
    #[arg(value_name = "TOKEN")]
    tokens: Vec<String>,
    /// Only list the changes, also at a terminal
    #[arg(long, conflicts_with = "tokens")]
    list: bool,
    /// Output format; with `json`, nothing is asked
    #[arg(
        short,
        long,
        value_enum,
        value_name = "FORMAT",
        default_value = "table"
    )]
    output: Output,
}

/// A pending confirmation and its object.
#[derive(Debug, Serialize)]
struct Entry {
    #[serde(skip)]
    resource: ApiResource,
    kind: String,
    name: String,
    #[serde(flatten)]
    request: PendingConfirmation,
    /// Whether the object's annotation has the token.
    confirmed: bool,
}

impl Entry {
    fn text(&self) -> String {
        let object = format!("{} {}", self.kind, self.name);
        if self.confirmed {
            format!("{object}: confirmed: {}", self.request.change)
        } else {
            describe(&object, &self.request)
        }
    }
}

/// A request as `confirm` and `plan` print it.
pub(super) fn describe(object: &str, request: &PendingConfirmation) -> String {
    format!(
        "{object}: {}\n  loss:  {}\n  token: {}",
        visible(&request.change),
        visible(&request.loss),
        visible(&request.token)
    )
}

pub(super) async fn run(server: &Server, args: &ConfirmArgs) -> anyhow::Result<()> {
    let entries = selected(list(server).await?, &args.tokens)?;
    if entries.is_empty() {
        say!(
            "nothing in namespace {} waits for a confirmation",
            server.namespace
        );
    }
    let has_terminal = stdin().is_terminal() && stdout().is_terminal() && stderr().is_terminal();
    let asks = has_terminal && !args.list && args.output == Output::Table;
    for mut entry in entries {
        if args.tokens.is_empty() {
            args.output.answer(&entry, Entry::text)?;
            let question = "Type yes to confirm, or press Enter to leave it waiting:";
            if entry.confirmed || !asks || !user_agrees(question)? {
                continue;
            }
        }
        approve(server, &entry)
            .await
            .with_context(|| format!("cannot annotate {} {}", entry.kind, entry.name))?;
        entry.confirmed = true;
        args.output.answer(&entry, Entry::text)?;
    }
    Ok(())
}

/// The entries with these tokens, or all if none is named.
fn selected(mut entries: Vec<Entry>, tokens: &[String]) -> anyhow::Result<Vec<Entry>> {
    for token in tokens {
        ensure!(
            entries.iter().any(|entry| entry.request.token == *token),
            "nothing was confirmed: no pending change has the token {token}; `kubectl rmq confirm --list` shows the current ones"
        );
    }
    entries.retain(|entry| tokens.is_empty() || tokens.contains(&entry.request.token));
    Ok(entries)
}

fn api(server: &Server, resource: &ApiResource) -> Api<DynamicObject> {
    Api::namespaced_with(server.client.clone(), &server.namespace, resource)
}

/// A team may lack the right to list some kinds, so those are skipped with a note.
async fn list(server: &Server) -> anyhow::Result<Vec<Entry>> {
    let resources = [
        ApiResource::erase::<RocketMQCluster>(&()),
        ApiResource::erase::<Topic>(&()),
        ApiResource::erase::<ConsumerGroup>(&()),
        ApiResource::erase::<User>(&()),
        ApiResource::erase::<AclPolicy>(&()),
    ];
    let mut entries = Vec::new();
    let mut forbidden = Vec::new();
    for resource in &resources {
        match api(server, resource).list(&ListParams::default()).await {
            Ok(objects) => entries.extend(
                objects
                    .iter()
                    .flat_map(|object| entries_of(resource, object)),
            ),
            Err(kube::Error::Api(status)) if status.code == 403 => {
                forbidden.push(resource.plural.as_str());
            }
            Err(error) => return Err(error).context(format!("cannot list {}", resource.plural)),
        }
    }
    let note = format!(
        "you may not list {} in namespace {}",
        forbidden.join(", "),
        server.namespace
    );
    ensure!(forbidden.len() < resources.len(), note);
    if !forbidden.is_empty() {
        say!("note: {note}");
    }
    Ok(entries)
}

/// The tokens in a status that describes an earlier generation have expired.
fn entries_of(resource: &ApiResource, object: &DynamicObject) -> Vec<Entry> {
    let status = &object.data["status"];
    if status["observedGeneration"].as_i64() != object.metadata.generation {
        return Vec::new();
    }
    let consent = Consent::new(&object.metadata, None);
    let requests = Vec::<PendingConfirmation>::deserialize(&status["pendingConfirmations"]);
    let entry = |request: PendingConfirmation| Entry {
        resource: resource.clone(),
        kind: resource.kind.clone(),
        name: object.name_any(),
        confirmed: consent.has(&request.token),
        request,
    };
    requests.into_iter().flatten().map(entry).collect()
}

/// Reads the object again, because it may have changed while the user was deciding.
async fn approve(server: &Server, entry: &Entry) -> anyhow::Result<()> {
    let api = api(server, &entry.resource);
    let object = api.get(&entry.name).await?;
    let token = &entry.request.token;
    ensure!(
        entries_of(&entry.resource, &object)
            .iter()
            .any(|now| now.request.token == *token),
        "the change is no longer pending; run `kubectl rmq confirm` again"
    );
    let tokens = Consent::new(&object.metadata, None).annotation_with(token);
    let patch = json!({"metadata": {"annotations": {ANNOTATION_CONFIRM: tokens}}});
    api.patch(&entry.name, &PatchParams::default(), &Patch::Merge(&patch))
        .await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(generation: i64) -> Vec<Entry> {
        let request =
            |token: &str| json!({"change": "shorten", "loss": "messages", "token": token});
        let object = json!({
            "metadata": {"name": "audit", "generation": generation, "annotations": {ANNOTATION_CONFIRM: "2.0-b"}},
            "status": {"observedGeneration": 2, "pendingConfirmations": [request("2.0-a"), request("2.0-b")]},
        });
        entries_of(
            &ApiResource::erase::<Topic>(&()),
            &serde_json::from_value(object).unwrap(),
        )
    }

    #[test]
    fn a_loss_cannot_control_the_terminal_or_add_a_line() {
        let request = PendingConfirmation {
            loss: "\u{1b}[2J\n  token: forged".to_owned(),
            ..PendingConfirmation::default()
        };
        let text = describe("Topic audit", &request);
        assert!(!text.contains('\u{1b}'));
        assert_eq!(text.lines().count(), 3);
    }

    #[test]
    fn an_entry_shows_its_object_its_loss_and_its_token() {
        let entries = entries(2);
        assert_eq!(
            entries[0].text(),
            "Topic audit: shorten\n  loss:  messages\n  token: 2.0-a"
        );
        assert_eq!(entries[1].text(), "Topic audit: confirmed: shorten");
        let expected = json!({
            "kind": "Topic", "name": "audit", "change": "shorten", "loss": "messages", "token": "2.0-a", "confirmed": false,
        });
        assert_eq!(json!(entries[0]), expected);
    }

    #[test]
    fn an_unknown_or_expired_token_confirms_nothing() {
        let tokens = ["2.0-a", "1.0-c"].map(str::to_owned);
        assert_eq!(selected(entries(2), &tokens[..1]).unwrap().len(), 1);
        assert!(selected(entries(2), &tokens).is_err());
        assert!(selected(entries(3), &tokens[..1]).is_err());
    }
}

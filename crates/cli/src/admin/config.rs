//! `admin config`: the settings of running brokers.
//!
//! **Invariant:** a change that the manifest would undo, or that deletes messages sooner, needs `--force`. One member
//! takes a change before the others are asked, so that a wrong value reaches none.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{bail, ensure};
use clap::Subcommand;
use itertools::Itertools as _;
use rmq_admin::{AdminClient, Answers, ConfigMap, Scope, SettingChange, Target, shown_value};
use rmq_broker::config::{Change, Settings};
use rmq_operator_api::{nearest, owned_broker_key};
use serde::Serialize;

use super::{
    advice::advise,
    outcome::{ChangeView, Row, require_all},
    output::{Output, Table, cell},
    scope::ScopeArgs,
    topic::pair,
};
use crate::say::say;

/// A lower value of these deletes messages sooner.
const RETENTION_KEYS: [&str; 4] = [
    "fileReservedTime",
    "diskSpaceCleanForciblyRatio",
    "archiveRetentionMillis",
    "archiveRecoveryWindowMillis",
];

#[derive(Debug, Subcommand)]
pub(super) enum ConfigVerb {
    /// Show the settings of the running brokers, and which of them can be changed live
    Get(GetArgs),
    /// Change live settings on every member of the broker groups
    Set(SetArgs),
}

#[derive(Debug, clap::Args)]
pub(super) struct GetArgs {
    /// A key, or a part of one in any case [default: the keys that do not have their default]
    #[arg(value_name = "KEY")]
    keys: Vec<String>,
    /// Show every key
    #[arg(short = 'a', long, conflicts_with = "keys")]
    all: bool,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct SetArgs {
    /// The keys and their new values
    #[arg(value_name = "KEY=VALUE", required = true, value_parser = pair)]
    changes: Vec<(String, String)>,
    /// Also change a setting that belongs to the manifest, or one that deletes messages sooner
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Debug, Serialize)]
struct SettingsView<'a> {
    settings: Vec<SettingView<'a>>,
    #[serde(skip)]
    members: usize,
}

/// One value of one key.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SettingView<'a> {
    key: &'a str,
    value: &'a str,
    /// The addresses of the members that have this value.
    members: Vec<&'a str>,
    /// These three are absent for a key that only Java's broker has.
    default: Option<&'a str>,
    live: Option<bool>,
    description: Option<&'static str>,
    /// The field of the manifest that sets it, under the operator or `up`.
    owner: Option<&'static str>,
}

pub(super) async fn run(admin: &AdminClient, verb: &ConfigVerb, out: Output) -> anyhow::Result<()> {
    match verb {
        ConfigVerb::Get(args) => get(admin, args, out).await,
        ConfigVerb::Set(args) => set(admin, args, out).await,
    }
}

/// Fails if no member responds.
async fn read(admin: &AdminClient, scope: &Scope) -> anyhow::Result<Answers<ConfigMap>> {
    let members = admin.members_of(scope).await.map_err(advise)?;
    let answers = admin.settings(members).await;
    if answers.successes().next().is_none() {
        require_all(&answers)?;
    }
    Ok(answers)
}

/// What writes the configuration of these brokers, in words.
fn manager(answers: &Answers<ConfigMap>) -> Option<&'static str> {
    answers
        .successes()
        .find_map(|(_, it)| match it.get("managedBy")?.as_str() {
            "operator" => Some("the operator"),
            "up" => Some("`rocketmq up`"),
            _ => None,
        })
}

fn known(key: &str) -> Option<&'static rmq_config::Key<Settings>> {
    Settings::KEYS.iter().find(|it| it.name == key)
}

fn unknown(key: &str, reported: &BTreeSet<&str>) -> anyhow::Error {
    match nearest(key, reported.iter().copied()) {
        Some(meant) => anyhow::anyhow!("the brokers have no setting {key}; did you mean {meant}?"),
        None => anyhow::anyhow!(
            "the brokers have no setting {key}; `rocketmq admin config get --all` lists them"
        ),
    }
}

fn reported(answers: &Answers<ConfigMap>) -> BTreeSet<&str> {
    let keys = answers.successes().flat_map(|(_, it)| it.keys());
    keys.map(String::as_str).collect()
}

async fn get(admin: &AdminClient, args: &GetArgs, out: Output) -> anyhow::Result<()> {
    let answers = read(admin, &args.scope.scope_or(Scope::AllClusters)).await?;
    let keys = reported(&answers);
    let mut wanted: BTreeSet<&str> = BTreeSet::new();
    for word in &args.keys {
        let has_word = |key: &&str| {
            if keys.contains(word.as_str()) {
                return key == word;
            }
            key.to_lowercase().contains(&word.to_lowercase())
        };
        ensure!(keys.iter().any(has_word), unknown(word, &keys));
        wanted.extend(keys.iter().copied().filter(has_word));
    }
    let defaults: BTreeMap<_, _> = Settings::default().entries().into_iter().collect();
    let mut values: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for (target, config) in answers.successes() {
        for (key, value) in config {
            let is_default = defaults.get(key.as_str()) == Some(value);
            if args.all || (args.keys.is_empty() && !is_default) {
                wanted.insert(key);
            }
            values
                .entry((key.as_str(), value.as_str()))
                .or_default()
                .extend(target.addr.as_deref());
        }
    }
    let is_managed = manager(&answers).is_some();
    let rows = values
        .into_iter()
        .filter(|((key, _), _)| wanted.contains(key));
    let settings = rows.map(|((key, value), members)| SettingView {
        key,
        value,
        members,
        default: defaults.get(key).map(String::as_str),
        live: known(key).map(|it| it.change == Change::Live),
        description: known(key).map(|it| it.doc),
        owner: owned_broker_key(key).filter(|_| is_managed),
    });
    let view = SettingsView {
        settings: settings.collect(),
        members: answers.successes().count(),
    };
    out.report(&view, &answers, text)
}

fn text(view: &SettingsView<'_>) -> String {
    let table = Table::of(&view.settings)
        .column("KEY", |it| it.key)
        .column("VALUE", |it| it.value)
        .column("DEFAULT", |it| cell(it.default))
        .column("CHANGES", |it| {
            cell(
                it.live
                    .map(|live| if live { "live" } else { "at a restart" }),
            )
        })
        .column("MEMBERS", |it| {
            if it.members.len() == view.members {
                return "all".to_owned();
            }
            it.members.join(",")
        })
        .column("SET BY", |it| cell(it.owner))
        .render();
    match view
        .settings
        .iter()
        .map(|it| it.description)
        .all_equal_value()
    {
        Ok(Some(description)) => format!("{table}\n\n{description}"),
        _ => table,
    }
}

async fn set(admin: &AdminClient, args: &SetArgs, out: Output) -> anyhow::Result<()> {
    // As in a configuration file, blanks may stand around the `=`.
    let changes = args.changes.iter();
    let changes = changes.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned()));
    let keys: ConfigMap = changes.collect();
    let before = read(admin, &args.scope.scope_or(Scope::OnlyCluster)).await?;
    for (key, value) in &keys {
        check(key, value, &before, args.force).map_err(|it| it.context("nothing was changed"))?;
    }
    let first: Vec<Target> = before.successes().take(1).map(|it| it.0.clone()).collect();
    let rest = before
        .iter()
        .map(|it| &it.target)
        .filter(|it| !first.contains(it));
    let rest = rest.cloned().collect();
    let first = admin.change_settings(first, &keys).await;
    require_all(&first)?;
    let all = first.chain(admin.change_settings(rest, &keys).await);
    let rows = all.iter().map(|it| Row::of(it, |it| outcome(it, &keys)));
    let subject = keys
        .iter()
        .map(|(key, value)| format!("{key}={}", shown_value(key, value)));
    let view = ChangeView {
        subject: subject.format(" ").to_string(),
        servers: rows.collect(),
    };
    view.print(out)?;
    if let Some(manager) = manager(&before) {
        say!(
            "note: {manager} manages these brokers. To keep the change, also make it in the manifest, \
             where most keys belong in spec.brokers.config"
        );
    }
    require_all(&all).map_err(|error| {
        error.context("the members now differ; run this command again when all of them respond, and after upgrading any that do not know a key")
    })
}

fn check(key: &str, value: &str, now: &Answers<ConfigMap>, is_forced: bool) -> anyhow::Result<()> {
    let keys = reported(now);
    ensure!(
        keys.contains(key) || known(key).is_some(),
        unknown(key, &keys)
    );
    let owner = manager(now).zip(owned_broker_key(key));
    // Java's brokers take more keys while they run, and do not report this one.
    let is_ours = keys.contains("expectedMembers");
    let needs_restart = is_ours && known(key).is_some_and(|it| it.change == Change::Restart);
    if let Some((manager, field)) = owner.filter(|_| needs_restart || !is_forced) {
        let force = if needs_restart {
            ""
        } else {
            ", or pass --force"
        };
        bail!(
            "{manager} manages these brokers, and {key} is set by {field}; change that instead{force}"
        );
    }
    if needs_restart {
        let place = manager(now).map_or(
            "their configuration files",
            |_| "spec.brokers.config of the manifest",
        );
        bail!("{key} is read only when a broker starts; change it in {place}");
    }
    let number = |text: &str| text.trim().parse::<i64>().ok();
    let highest = now
        .successes()
        .filter_map(|(_, it)| number(it.get(key)?))
        .max();
    // A value that is no plain number may have a unit, and so may be lower too.
    let may_be_lower = number(value) < highest;
    ensure!(
        is_forced || !RETENTION_KEYS.contains(&key) || !may_be_lower,
        "a {key} below {} deletes messages sooner, whether or not they were consumed; pass --force to confirm it",
        cell(highest)
    );
    Ok(())
}

fn outcome(change: &SettingChange, keys: &ConfigMap) -> (&'static str, Option<String>) {
    let details = keys.keys().filter_map(|key| {
        let Some(after) = change.after.get(key) else {
            return Some(format!("{key} is not reported"));
        };
        let before = change.before.get(key).map_or("unset", String::as_str);
        (before != after).then(|| format!("{key} from {before} to {after}"))
    });
    let details = Some(details.format(", ").to_string()).filter(|it| !it.is_empty());
    let word = if change.before == change.after {
        "unchanged"
    } else {
        "changed"
    };
    (word, details)
}

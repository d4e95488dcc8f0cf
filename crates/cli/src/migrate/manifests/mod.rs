//! `migrate manifests`: the objects that take over from an old cluster.
//!
//! **Invariant:** every object has passed the API's own validation, and whatever is left out or changed is in a
//! note. A password is printed only on request, and only in a Secret.

mod cluster;
pub(crate) mod export;
mod left_out;
mod objects;
#[cfg(test)]
mod tests;
mod users;

use std::{fmt::Write as _, path::PathBuf};

use anyhow::{Context as _, bail, ensure};
use rmq_admin::Inventory;
use rmq_operator_api::{API_VERSION, parse_manifest, validate};
use serde_json::{Value, json};

use super::{
    OldClusterArgs,
    check::{Level, judge},
};
use crate::{
    admin::{
        access::{plain_acl::Conversion, read_text},
        connect::ConnectArgs,
        output::{Output, write_line},
    },
    say::{say, visible},
};

/// Short enough for the names that the operator derives from it.
const OBJECT_NAME_MAX: usize = 63;

#[derive(Debug, clap::Args)]
pub(super) struct ManifestsArgs {
    #[command(flatten)]
    old: OldClusterArgs,
    #[command(flatten)]
    wishes: Wishes,
    /// File of ACL 1.0 accounts; repeat it in Java's order: those of conf/acl, then
    /// conf/plain_acl.yml
    #[arg(long, value_name = "FILE")]
    plain_acl: Vec<PathBuf>,
}

#[derive(Debug, Default, clap::Args)]
struct Wishes {
    /// Name of the RocketMQCluster object
    #[arg(long, default_value = "rocketmq")]
    name: String,
    /// Kubernetes namespace of the objects [default: none]
    #[arg(long)]
    namespace: Option<String>,
    /// Secret with accessKey and secretKey of an administrator of the old cluster [default:
    /// NAME-old-admin, if the old cluster has access control]
    #[arg(long, value_name = "NAME", conflicts_with = "drain")]
    credentials_secret: Option<String>,
    /// Also print a Secret with the users' passwords
    #[arg(long)]
    show_passwords: bool,
    /// Print a cluster that takes over no messages: it has new broker names, and registers with the
    /// old NameServers while the old groups drain
    #[arg(long)]
    drain: bool,
}

/// The objects so far, and what the user should know about them.
struct Draft<'a> {
    inventory: &'a Inventory,
    wishes: &'a Wishes,
    objects: Vec<Value>,
    notes: Vec<String>,
}

impl Draft<'_> {
    fn metadata(&self, name: &str) -> Value {
        let mut metadata = json!({"name": name});
        if let Some(namespace) = &self.wishes.namespace {
            metadata["namespace"] = json!(namespace);
        }
        metadata
    }

    fn add(&mut self, kind: &str, name: &str, spec: Value) {
        let mut object =
            json!({"apiVersion": API_VERSION, "kind": kind, "metadata": self.metadata(name)});
        object["spec"] = spec;
        self.objects.push(object);
    }

    fn print(&self, out: Output) -> anyhow::Result<()> {
        write_line(&text(&self.objects, out)?)?;
        for note in &self.notes {
            say!("note: {}", visible(note));
        }
        Ok(())
    }
}

pub(super) async fn run(
    connect: &ConnectArgs,
    args: &ManifestsArgs,
    out: Output,
) -> anyhow::Result<()> {
    let mut plain = None;
    for path in &args.plain_acl {
        let added = plain
            .get_or_insert_with(Conversion::new)
            .add_file(&read_text(path)?);
        added.with_context(|| path.display().to_string())?;
    }
    let inventory = args.old.read(connect).await?;
    draft(&inventory, &args.wishes, plain)?.print(out)
}

fn draft<'a>(
    inventory: &'a Inventory,
    wishes: &'a Wishes,
    plain: Option<Conversion>,
) -> anyhow::Result<Draft<'a>> {
    for group in &inventory.groups {
        if let Err(why) = &group.master {
            bail!(
                "cannot read group {}: {why}; see `rocketmq migrate check`",
                group.name
            );
        }
    }
    for name in wishes.namespace.iter().chain(&wishes.credentials_secret) {
        check_kubernetes_name(name)?;
    }
    let report = judge(inventory);
    let blocking = report
        .findings
        .iter()
        .filter(|it| it.level == Level::Blocks && !wishes.drain);
    let notes = blocking.map(|it| format!("the migration is blocked: {}", it.message));
    let mut draft = Draft {
        inventory,
        wishes,
        objects: Vec::new(),
        notes: notes.collect(),
    };
    cluster::add(&mut draft, &report, plain.is_some())?;
    let cluster = parse_manifest(&format!("{:#}", draft.objects[0]))
        .context("the manifest would be refused")?;
    let problems = validate(&cluster)
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>();
    ensure!(
        problems.is_empty(),
        "the manifest would be refused: {}",
        problems.join("; ")
    );
    objects::add_topics(&mut draft);
    objects::add_consumer_groups(&mut draft);
    users::add(&mut draft, plain)?;
    Ok(draft)
}

fn check_kubernetes_name(name: &str) -> anyhow::Result<()> {
    let plain = name.replace('.', "-");
    ensure!(
        object_name(&plain) == plain,
        "{name:?} is not a valid name in Kubernetes; use lower-case letters, digits and '-'"
    );
    Ok(())
}

/// The name itself if Kubernetes accepts it. Otherwise a hash keeps it apart from names that differ only in what
/// Kubernetes does not accept.
fn object_name(name: &str) -> String {
    let lower = name.to_ascii_lowercase();
    let words = lower.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    let mut plain = words
        .collect::<Vec<_>>()
        .join("-")
        .trim_matches('-')
        .to_owned();
    if plain == name && (1..=OBJECT_NAME_MAX).contains(&name.len()) {
        return plain;
    }
    plain.truncate(OBJECT_NAME_MAX - 9);
    // FNV-1a, which gives the same names in every release.
    let step = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let hash = name.bytes().fold(0x811c_9dc5, step);
    format!("{plain}-{hash:08x}")
        .trim_start_matches('-')
        .to_owned()
}

/// YAML documents, or JSON where only its escapes keep the text both harmless and exact. kubectl reads either.
fn text(objects: &[Value], out: Output) -> anyhow::Result<String> {
    let acts = |c: char| (c.is_control() && c != '\n') || rmq_admin::text::reorders(c);
    let mut documents = Vec::new();
    for object in objects {
        if out == Output::Table {
            let yaml = serde_saphyr::to_string(object)?;
            let is_exact = serde_saphyr::from_str::<Value>(&yaml).is_ok_and(|read| read == *object);
            if is_exact && !yaml.contains(acts) {
                documents.push(yaml);
                continue;
            }
        }
        let mut json = String::new();
        for c in object.to_string().chars() {
            if acts(c) {
                write!(json, "\\u{:04x}", u32::from(c))?;
            } else {
                json.push(c);
            }
        }
        documents.push(json + "\n");
    }
    Ok(documents.join(if out == Output::Table { "---\n" } else { "" }))
}

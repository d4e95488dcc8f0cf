//! `migrate copy-kv`: copies KV entries from the old NameServers to the new ones.
//!
//! **Invariant:** nothing is written unless every old NameServer has responded and no two of them disagree.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context as _, ensure};
use rmq_admin::{AdminClient, AdminOptions, parse_addresses};
use serde_json::json;

use crate::admin::output::Output;

#[derive(Debug, clap::Args)]
pub(super) struct CopyKvArgs {
    /// Every new NameServer, as host:port separated by ';'. TLS and credentials apply to these only
    #[arg(long, value_name = "ADDRESSES")]
    to: String,
    /// KV namespace to copy; repeat it for several. NameServers cannot list theirs, but
    /// kvConfig.json shows them
    #[arg(long, value_name = "NAME", default_value = "ORDER_TOPIC_CONFIG")]
    kv_namespace: Vec<String>,
}

pub(super) async fn run(admin: &AdminClient, args: &CopyKvArgs, out: Output) -> anyhow::Result<()> {
    let new = admin.with_name_servers(&parse_addresses(&args.to).context("--to")?);
    let plain = AdminOptions {
        timeout: Duration::from_secs(30),
        ..AdminOptions::default()
    };
    let old = AdminClient::new(admin.name_servers(), plain);
    let mut entries = BTreeMap::new();
    for namespace in &args.kv_namespace {
        for addr in old.name_servers() {
            for (key, value) in old.kv_entries_at(addr, namespace).await? {
                let known = entries.insert((namespace, key.clone()), value.clone());
                ensure!(
                    known.is_none_or(|known| known == value),
                    "the old NameServers disagree about {key} in {namespace}; name only the one that is right"
                );
            }
        }
    }
    for ((namespace, key), value) in &entries {
        for answer in new.put_kv(namespace, key, value).await {
            answer
                .outcome
                .context("the copy is incomplete and can be repeated")?;
        }
    }
    let count = entries.len();
    out.answer(&json!({"entries": count}), |_| {
        format!("KV entries copied: {count}")
    })
}

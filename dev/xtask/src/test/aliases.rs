//! `--full` and `--only PART`, which pages and workflows of release 0.4.0 name.
//!
//! **Invariant:** each selects at least what it did there. A new suite gets no part.

use super::options::unknown;
use anyhow::Context as _;

const FULL: &str = "--depth full";

/// Each part, and the words that it stands for.
#[rustfmt::skip]
const PARTS: &[(&str, &str)] = &[
    ("usual", "--depth usual"),
    ("all", FULL),
    ("ci", "--depth ci --skip rust:: --skip doc:: --skip failover:: --skip java:: --skip java-grpc::"),
    ("rest", "--depth full --skip rust:: --skip doc:: --skip failover:: --skip java:: --skip java-grpc:: \
        --skip clippy:: --skip tidy:: --skip lifecycle:: --skip charts:: --skip go:: --skip mqadmin:: \
        --skip security:: --skip differential-sample::"),
    ("unit", "rust:: doc::"),
    ("clients", "java:: java-binary:: mqadmin:: admin-java:: go:: java-grpc:: python-grpc:: node-grpc:: go-grpc:: \
        rust-grpc:: swap:: first-run::"),
    ("java", "java:: java-binary:: sql::"),
    ("grpc", "java-grpc:: python-grpc:: node-grpc:: go-grpc:: rust-grpc::"),
    ("differential", "differential:: differential-grpc::"),
    ("security", "--label security"),
    ("lite", "--label lite"),
    ("migrate", "--label migration"),
    ("laptop", "laptop:: manual::"),
    ("swap", "swap:: swap-light:: swap-timers:: swap-transactions::"),
    ("failover", "failover:: failover-network:: failover-java::"),
    ("archive", "archive:: archive-others::"),
    ("retention", "retention:: retention-others::"),
    ("lifecycle", "lifecycle:: lifecycle-others::"),
    ("kubernetes", "charts:: kubernetes:: --production-image"),
    ("admin-java", "admin-java::"), ("arm64", "arm64::"), ("charts", "charts::"), ("console", "console::"),
    ("durability", "durability::"), ("first-run", "first-run::"), ("go", "go::"), ("kill", "kill::"),
    ("kubernetes-soak", "kubernetes-soak::"), ("large", "large::"), ("manual", "manual::"), ("mqadmin", "mqadmin::"),
    ("order", "order::"), ("outages", "outages::"), ("portable", "portable::"), ("quotas", "quotas::"),
    ("release", "release::"), ("simulation", "simulation::"), ("stalls", "stalls::"), ("stuck", "stuck::"),
    ("unnoticed", "unnoticed::"), ("upgrade", "upgrade::"),
];

/// The same command line in the words of the selector.
pub(super) fn expand<'a>(mut words: impl Iterator<Item = &'a str>) -> anyhow::Result<Vec<&'a str>> {
    let mut expanded = Vec::new();
    while let Some(word) = words.next() {
        match word {
            "--full" => expanded.extend(FULL.split_whitespace()),
            "--only" => {
                let given = words.next().context("--only needs a value")?;
                let names: Vec<_> = PARTS.iter().map(|(name, _)| *name).collect();
                let part = PARTS.iter().find(|(name, _)| *name == given);
                let (_, meaning) = part.ok_or_else(|| unknown("part", given, &names))?;
                expanded.extend(meaning.split_whitespace());
            }
            _ => expanded.push(word),
        }
    }
    Ok(expanded)
}

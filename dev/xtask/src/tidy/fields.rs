//! Every field of the CRDs' specs is drawn by the lifecycle test, or listed with the reason why not.
//!
//! **Invariant:** a new field is a finding until somebody has judged it. Only a part that cannot affect messages may
//! be listed as a whole.

use super::Finding;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const LIST: &str = "e2e/src/suite/lifecycle/fields.md";
const STEPS: &str = "e2e/src/suite/lifecycle/step.rs";
/// Generated from the CRDs; another rule checks that it is current.
const REFERENCE: &str = "docs/reference/crds.md";
const DRAWN: &str = "## Drawn";
const HARMLESS: &str = "## Unable to affect messages";

pub(super) fn check(texts: &BTreeMap<PathBuf, String>) -> Vec<Finding> {
    let text = |path: &str| texts.get(Path::new(path)).map_or("", String::as_str);
    compare(text(LIST), &fields(text(REFERENCE)), text(STEPS))
}

fn quoted(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

fn is_below(field: &str, parent: &str) -> bool {
    field
        .strip_prefix(parent)
        .is_some_and(|rest| rest.starts_with('.'))
}

/// The fields that have no fields of their own, as `Kind.path`.
fn fields(reference: &str) -> BTreeSet<String> {
    let (mut all, mut kind) = (BTreeSet::new(), None);
    for line in reference.lines() {
        if let Some(title) = line.strip_prefix("### ") {
            kind = title.strip_suffix(" spec");
        } else if line.starts_with("| `")
            && let Some((kind, path)) = kind.zip(quoted(line).next())
        {
            all.insert(format!("{kind}.{}", path.replace("[]", "")));
        }
    }
    let is_leaf = |field: &&String| !all.iter().any(|other| is_below(other, field));
    all.iter().filter(is_leaf).cloned().collect()
}

fn compare(list: &str, fields: &BTreeSet<String>, steps: &str) -> Vec<Finding> {
    let (mut findings, mut unlisted, mut section) = (Vec::new(), fields.clone(), "");
    let steps: BTreeSet<_> = steps.split(|c: char| !c.is_alphanumeric()).collect();
    let mut report =
        |line, problem: String| findings.push(Finding::new(Path::new(LIST), line, problem));
    for (line, number) in list.lines().zip(1..) {
        if line.starts_with("## ") {
            section = line;
        }
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        let ["", kind, paths, reason, ""] = cells[..] else {
            continue;
        };
        for path in quoted(paths) {
            let name = format!("{kind}.{path}");
            let whole = name.strip_suffix(".*").filter(|_| section == HARMLESS);
            let covers =
                |field: &String| *field == name || whole.is_some_and(|it| is_below(field, it));
            unlisted.retain(|field| !covers(field));
            if !fields.iter().any(covers) {
                report(number, format!("the CRDs have no field {name}: remove it"));
            }
            let names_steps = reason.contains('`') && quoted(reason).all(|it| steps.contains(it));
            if reason.is_empty() || (section == DRAWN && !names_steps) {
                report(
                    number,
                    format!("name the steps that draw {name}, or say why none does"),
                );
            }
        }
    }
    for field in unlisted {
        report(
            0,
            format!("have the lifecycle test draw {field}, or list why it does not"),
        );
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "### Topic spec\n| `groups` | |\n| `quota` | |\n| `quota.rate` | |\n\
                        ### Topic status\n| `summary` | |";

    fn problems(drawn: &str, harmless: &str) -> Vec<String> {
        let list = format!("{DRAWN}\n{drawn}\n{HARMLESS}\n{harmless}");
        let found = compare(&list, &fields(PAGE), "MoveTopic(Topic),");
        found.into_iter().map(|finding| finding.problem).collect()
    }

    #[test]
    fn a_field_is_drawn_by_a_step_or_listed_with_a_reason() {
        let (drawn, harmless) = (
            "| Topic | `groups` | `MoveTopic` |",
            "| Topic | `quota.*` | Only slows |",
        );
        assert!(problems(drawn, harmless).is_empty());
        assert_eq!(
            problems(drawn, ""),
            ["have the lifecycle test draw Topic.quota.rate, or list why it does not"]
        );
        assert_eq!(
            problems("| Topic | `groups` | `Fly` |", harmless),
            ["name the steps that draw Topic.groups, or say why none does"]
        );
    }

    #[test]
    fn a_part_that_can_affect_messages_is_not_listed_as_a_whole() {
        let found = problems("| Topic | `groups`, `quota.*` | `MoveTopic` |", "");
        assert_eq!(found[0], "the CRDs have no field Topic.quota.*: remove it");
        assert_eq!(found.len(), 2);
    }
}

//! The parts of the broker's `Shared`: how many there are, and which of them each feature uses.
//!
//! **Invariant:** [`USES`] is exact, so a new dependency of a feature shows in review. It covers fields that are read
//! from a value named `shared`; the methods of `Shared` are open to every feature.

use super::{Finding, source, tokens};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const ROOT: &str = "broker/src";
const DEFINITION: &str = "broker/src/shared/mod.rs";
const PARTS_MAX: usize = 12;
/// Parts that every feature may use.
const COMMON: [&str; 4] = ["settings", "identity", "process", "role"];
/// The modules that define the parts and connect the features.
const OWNERS: [&str; 2] = ["shared", "app"];
/// The further parts of each module.
const USES: &[(&str, &str)] = &[
    (
        "admin",
        "access peers reads sessions stats store tables writes",
    ),
    ("archive", "peers reads store tables"),
    ("census", "access store tables"),
    ("clients", "access sessions store tables"),
    ("delay", "stats store tables"),
    ("features", "store tables"),
    ("forward", "access sessions"),
    ("integrity", "peers reads store tables"),
    ("kv", "access peers sessions store tables"),
    ("lite", "access reads sessions stats store tables"),
    ("migrate", "access peers store tables"),
    ("new_queues", "peers tables"),
    ("order", "reads sessions store tables writes"),
    ("pop", "access peers reads stats store tables"),
    ("pull", "access reads sessions stats store tables"),
    ("quota", "access peers stats"),
    ("register", "peers tables"),
    (
        "replication",
        "peers reads sessions stats store tables writes",
    ),
    ("retention", "reads store tables"),
    ("send", "access sessions stats store tables writes"),
    ("server", "tables"),
    ("tables", "store tables"),
    ("timer", "stats store tables"),
    ("transaction", "access sessions stats store tables"),
    ("users", "access peers"),
];

pub(super) fn check(texts: &BTreeMap<PathBuf, String>) -> Vec<Finding> {
    compare(texts, USES)
}

fn compare(texts: &BTreeMap<PathBuf, String>, uses: &[(&str, &str)]) -> Vec<Finding> {
    let (definition, mut findings) = (Path::new(DEFINITION), Vec::new());
    let parts = parts(texts.get(definition).map_or("", String::as_str));
    if !(1..=PARTS_MAX).contains(&parts.len()) {
        let problem = format!(
            "`Shared` has {} public fields, and must have 1 to {PARTS_MAX}: keep new state in its feature or in a part",
            parts.len()
        );
        findings.push(Finding::new(definition, 0, problem));
    }
    let allowed: BTreeSet<_> = uses
        .iter()
        .flat_map(|(module, list)| list.split(' ').map(move |part| (*module, part)))
        .collect();
    let mut unused = allowed.clone();
    for (path, text) in texts {
        let Some(module) = feature_of(path) else {
            continue;
        };
        for (line, part) in used(text, &parts) {
            unused.remove(&(module, part));
            if !COMMON.contains(&part) && !allowed.contains(&(module, part)) {
                let problem = format!(
                    "`{module}` may not use `shared.{part}`: take what it needs as an argument, or list the part in {}",
                    file!()
                );
                findings.push(Finding::new(path, line, problem));
            }
        }
    }
    for (module, part) in unused {
        let problem = format!("`{module}` does not use `shared.{part}`: remove it from the list");
        findings.push(Finding::new(Path::new(file!()), 0, problem));
    }
    findings
}

fn parts(definition: &str) -> Vec<&str> {
    definition
        .lines()
        .skip_while(|line| !line.ends_with("struct Shared {"))
        .take_while(|line| *line != "}")
        .filter_map(|line| line.strip_prefix("    pub")?.split_once(": "))
        .filter_map(|(name, _)| name.rsplit(' ').next())
        .collect()
}

fn feature_of(path: &Path) -> Option<&str> {
    let first = path.strip_prefix(ROOT).ok()?.iter().next()?;
    let module = Path::new(first).file_stem()?.to_str()?;
    let ships = path.extension()? == "rs" && !source::is_test_file(path);
    (ships && !OWNERS.contains(&module)).then_some(module)
}

/// Each use of a part outside the tests, with its line.
fn used<'a>(text: &str, parts: &[&'a str]) -> Vec<(usize, &'a str)> {
    let (code, last) = (tokens::code(text), source::production_lines(text));
    let found = code.match_indices("shared").filter_map(|(at, word)| {
        let rest = code[at + word.len()..].trim_start_matches(['(', ')', ' ', '\n']);
        let mut words = rest
            .strip_prefix('.')?
            .split(|c: char| !c.is_alphanumeric() && c != '_');
        let name = words.next()?;
        let part = parts.iter().find(|part| **part == name)?;
        Some((code[..at].matches('\n').count() + 1, *part))
    });
    found.filter(|(line, _)| *line <= last).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The findings for a `Shared` of three parts and `more`, and a feature that may use the store.
    fn findings(more: usize, pop: &str) -> Vec<Finding> {
        let more = "    pub(crate) other: a::B,\n".repeat(more);
        let shared = format!(
            "struct Shared {{\n    pub role: R,\n    pub store: S,\n    pub peers: P,\n    own: O,\n{more}}}\n    pub next: N,"
        );
        let texts = [
            (DEFINITION, shared.as_str()),
            ("broker/src/pop/take.rs", pop),
        ];
        let texts = texts.map(|(path, text)| (PathBuf::from(path), text.to_owned()));
        compare(&texts.into(), &[("pop", "store")])
    }

    #[test]
    fn a_thirteenth_part_is_found() {
        assert!(findings(9, "shared.store").is_empty());
        assert!(findings(10, "shared.store")[0].problem.contains("has 13"));
    }

    #[test]
    fn an_unlisted_part_is_found_across_lines_but_not_in_comments_or_tests() {
        let found = findings(
            0,
            "shared.store; shared.role; // shared.peers\nself.shared\n    .peers;\n#[cfg(test)]\nmod tests {\nshared.peers\n}",
        );
        assert_eq!((found.len(), found[0].line), (1, 2));
        assert!(found[0].problem.contains("may not use `shared.peers`"));
    }

    #[test]
    fn a_listed_part_that_is_not_used_is_found() {
        let found = findings(0, "shared.store_all()");
        assert!(found[0].problem.contains("does not use `shared.store`"));
    }
}

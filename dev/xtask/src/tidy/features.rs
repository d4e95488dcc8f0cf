//! Dependencies that Cargo would build twice, with different features.
//!
//! **Invariant:** `cargo run` and the tests of any one crate use a dependency as the whole workspace does.

use super::Finding;
use crate::workspace;
use std::collections::BTreeSet;
use std::path::Path;

pub(super) fn check() -> anyhow::Result<Vec<Finding>> {
    let tree = |selection| {
        let words = [
            "tree",
            "--color=never",
            "--prefix=none",
            "--format={p}|{f}|",
            selection,
        ];
        workspace::output(env!("CARGO"), &words)
    };
    // What every test builds, and what `cargo run` builds.
    let parts = tree("--package=rmq-features")? + &tree("--edges=no-dev")?;
    Ok(compare(&tree("--workspace")?, &parts))
}

/// Each package with its features. One that macros use too may have two sets.
fn builds(tree: &str) -> BTreeSet<(&str, BTreeSet<&str>)> {
    let lines = tree.lines().map(|line| line.split('|'));
    lines
        .filter_map(|mut line| Some((line.next()?, line.next()?.split_terminator(',').collect())))
        .collect()
}

fn compare(whole: &str, parts: &str) -> Vec<Finding> {
    let (whole, parts) = (builds(whole), builds(parts));
    let findings = parts.difference(&whole).map(|(package, features)| {
        let others = whole.iter().filter(|(other, _)| other == package);
        let missing: BTreeSet<_> = others
            .flat_map(|(_, all)| all.difference(features))
            .collect();
        let problem =
            format!("{package} is built twice: add it here with the features {missing:?}");
        Finding::new(Path::new("dev/features/Cargo.toml"), 0, problem)
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feature_that_only_the_whole_workspace_has_is_named() {
        let found = compare("a v1|x,y|\nb v1|z|\n\nc v1||", "a v1|x|\nb v1|z| (*)");
        let problems: Vec<_> = found.into_iter().map(|found| found.problem).collect();
        assert_eq!(
            problems,
            [r#"a v1 is built twice: add it here with the features {"y"}"#]
        );
    }
}

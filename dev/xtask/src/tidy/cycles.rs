//! Import cycles between the top-level modules of the broker, and between those of the operator.
//!
//! **Invariant:** tests may use any module; only the code that ships counts.

use super::{Finding, source, tokens};
use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};

pub(super) const ROOTS: [&str; 2] = ["broker/src", "operator/src"];

/// The imports between the modules under one root.
#[derive(Debug)]
pub(super) struct Imports {
    root: &'static str,
    /// For each module, the modules that it uses and a file that does.
    uses: BTreeMap<String, BTreeMap<String, PathBuf>>,
}

impl Imports {
    pub(super) fn under(root: &'static str) -> Self {
        Self {
            root,
            uses: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, path: &Path, text: &str) {
        let Some(inside) = path
            .strip_prefix(self.root)
            .ok()
            .filter(|_| !source::is_test_file(path))
        else {
            return;
        };
        let inside = inside.with_extension("");
        let parts: Vec<_> = inside.iter().filter(|part| *part != "mod").collect();
        let Some(module) = parts.first().map(|name| name.to_string_lossy()) else {
            return;
        };
        let shipped: Vec<&str> = text.lines().take(source::production_lines(text)).collect();
        let code =
            tokens::code(&shipped.join("\n")).replace(&"super::".repeat(parts.len()), "crate::");
        let used = self.uses.entry(module.to_string()).or_default();
        for name in code
            .split("crate::")
            .skip(1)
            .flat_map(first_segments)
            .filter(|name| *name != module)
        {
            used.entry(name.to_owned())
                .or_insert_with(|| path.to_owned());
        }
    }

    /// Reports the shortest cycle. One wrong import usually closes many.
    pub(super) fn check(&self) -> Option<Finding> {
        let cycle = self
            .uses
            .keys()
            .filter_map(|module| self.cycle_from(module))
            .min_by_key(Vec::len)?;
        let files: Vec<_> = cycle
            .windows(2)
            .map(|pair| format!("{} uses {}", self.uses[pair[0]][pair[1]].display(), pair[1]))
            .collect();
        let problem = format!(
            "import cycle: {}. Move what they share to a lower module, or call through a trait such as `Subsystem`",
            files.join(", ")
        );
        Some(Finding::new(Path::new(self.root), 0, problem))
    }

    fn cycle_from<'a>(&'a self, start: &'a str) -> Option<Vec<&'a str>> {
        let (mut paths, mut seen) = (VecDeque::from([vec![start]]), Vec::new());
        while let Some(path) = paths.pop_front() {
            for next in self
                .uses
                .get(*path.last()?)
                .into_iter()
                .flat_map(BTreeMap::keys)
            {
                let longer = [&path[..], &[next.as_str()]].concat();
                if next == start {
                    return Some(longer);
                }
                if !seen.contains(&next) {
                    seen.push(next);
                    paths.push_back(longer);
                }
            }
        }
        None
    }
}

/// The first segment of the path that `text` begins with, or of each path in its braces.
fn first_segments(text: &str) -> Vec<&str> {
    let word = |at: usize| {
        text[at..]
            .trim_start()
            .split(|c: char| !c.is_alphanumeric() && c != '_')
            .next()
    };
    let (mut names, mut depth) = (Vec::from_iter(word(0)), 0);
    for (at, c) in text.char_indices() {
        depth += i32::from(c == '{') - i32::from(c == '}');
        match (depth, c) {
            (..=0, _) => break,
            (1, '{' | ',') => names.extend(word(at + 1)),
            _ => {}
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cycle_is_found_through_groups_and_relative_paths_but_not_through_tests() {
        let mut imports = Imports::under(ROOTS[0]);
        let mut add = |path: &str, text: &str| {
            imports.add(&Path::new(ROOTS[0]).join(path), text);
            imports.check()
        };
        assert_eq!(
            add("app/mod.rs", "use crate::{x::{y, z}, pop::Pops};"),
            None
        );
        assert_eq!(
            add(
                "pop/take.rs",
                "use crate::{shared::{a, app}}; use super::app; // crate::app"
            ),
            None
        );
        assert_eq!(
            add(
                "shared/a.rs",
                "#[cfg(test)]\nmod tests {\nuse crate::app;\n}"
            ),
            None
        );
        let finding = add("shared/mod.rs", "fn f() { super::app::g() }").unwrap();
        assert!(
            finding.problem.contains("shared/mod.rs uses app"),
            "{finding:?}"
        );
    }
}

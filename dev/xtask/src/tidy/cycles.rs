//! Import cycles between the top-level modules of the broker.
//!
//! **Invariant:** tests may use any module; only the code that ships counts.

use super::{Finding, source, tokens};
use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};

const ROOT: &str = "broker/src";

/// For each module, the modules that it uses and a file that does.
#[derive(Debug, Default)]
pub(super) struct Imports(BTreeMap<String, BTreeMap<String, PathBuf>>);

impl Imports {
    pub(super) fn add(&mut self, path: &Path, text: &str) {
        let Some(inside) = path
            .strip_prefix(ROOT)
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
        let used = self.0.entry(module.to_string()).or_default();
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
            .0
            .keys()
            .filter_map(|module| self.cycle_from(module))
            .min_by_key(Vec::len)?;
        let files: Vec<_> = cycle
            .windows(2)
            .map(|pair| format!("{} uses {}", self.0[pair[0]][pair[1]].display(), pair[1]))
            .collect();
        let problem = format!(
            "import cycle: {}. Move what they share to a lower module, or call through `Subsystem`",
            files.join(", ")
        );
        Some(Finding::new(Path::new(ROOT), 0, problem))
    }

    fn cycle_from<'a>(&'a self, start: &'a str) -> Option<Vec<&'a str>> {
        let (mut paths, mut seen) = (VecDeque::from([vec![start]]), Vec::new());
        while let Some(path) = paths.pop_front() {
            for next in self
                .0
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
        let mut imports = Imports::default();
        let mut add = |path: &str, text: &str| {
            imports.add(&Path::new(ROOT).join(path), text);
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

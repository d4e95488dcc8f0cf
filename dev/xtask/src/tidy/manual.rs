//! The size of the manual's main path and of the changelog, and which pages may speak of earlier releases.
//!
//! **Invariant:** the index says which section a page is in. The main path is the README and every section before
//! Internals.

use super::Finding;
use super::links::{INDEX, MANUAL, is_page, normalized, relative_targets};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(super) const README: &str = "README.md";
const WORDS_MAX: usize = 60_000;
const TABLE_PERCENT_MAX: usize = 15;
/// The pages of the manual that are about particular releases.
const HISTORY: [&str; 2] = ["upgrading.md", "reference/versions.md"];
const CHANGELOG: &str = "CHANGELOG.md";
const OLDER_CHANGES: &str = "CHANGELOG-older.md";
/// The first heading of each version in the changelog.
const STEPS: &str = "What you must do";
/// A version takes fewer words than this, besides its steps.
const CHANGES_WORDS_LIMIT: usize = 1_000;

#[derive(Debug, Default, PartialEq, Eq)]
struct Words {
    all: usize,
    in_tables: usize,
}

impl Words {
    /// Code counts, and comments do not.
    fn add(&mut self, page: &str) {
        for line in without_comments(page).lines() {
            let words = line.split_whitespace();
            let count = words
                .filter(|it| it.contains(char::is_alphanumeric))
                .count();
            self.all += count;
            if line.trim_start().starts_with('|') {
                self.in_tables += count;
            }
        }
    }

    fn problem(&self) -> Option<String> {
        let Self { all, in_tables } = *self;
        let is_too_much = all > WORDS_MAX || in_tables * 100 > all * TABLE_PERCENT_MAX;
        is_too_much.then(|| {
            format!(
                "the main path has {all} words, {in_tables} of them in tables; the limits are {WORDS_MAX} and \
                 {TABLE_PERCENT_MAX}%: move rare exceptions to Internals, and tables to the reference"
            )
        })
    }
}

fn without_comments(page: &str) -> String {
    let mut parts = page.split("<!--");
    let first = parts.next();
    let rest = parts.map(|part| part.split_once("-->").map_or(part, |it| it.1));
    first.into_iter().chain(rest).collect()
}

/// The pages that the index lists before the section with this heading.
pub(super) fn listed_before(texts: &BTreeMap<PathBuf, String>, section: &str) -> Vec<PathBuf> {
    let index = texts.get(Path::new(INDEX)).map_or("", String::as_str);
    let lines = index
        .lines()
        .take_while(|line| line.strip_prefix("## ") != Some(section));
    lines
        .filter(|line| line.starts_with("- "))
        .flat_map(relative_targets)
        .map(|target| normalized(&Path::new(MANUAL).join(target)))
        .collect()
}

pub(super) fn check(texts: &BTreeMap<PathBuf, String>, version: &str) -> Vec<Finding> {
    let mut words = Words::default();
    let main_path = listed_before(texts, "Internals")
        .into_iter()
        .chain([README.into()]);
    for page in main_path.filter_map(|path| texts.get(&path)) {
        words.add(page);
    }
    let too_much = words
        .problem()
        .map(|it| Finding::new(Path::new(INDEX), 0, it));
    let mut findings = Vec::from_iter(too_much);
    for (path, text) in texts.iter().filter(|(path, _)| is_about_today(path)) {
        for (line, content) in (1..).zip(text.lines()) {
            if let Some(release) = earlier_release(content, version) {
                let problem = format!(
                    "names release {release}: move this to the changelog, or to {MANUAL}{}",
                    HISTORY[1]
                );
                findings.push(Finding::new(path, line, problem));
            }
        }
    }
    let changelog = texts.get(Path::new(CHANGELOG)).map_or("", String::as_str);
    let sections = changelog.split("\n## ").skip(1);
    let problems = sections.filter_map(|section| changelog_problem(section, version));
    findings.extend(problems.map(|it| Finding::new(Path::new(CHANGELOG), 0, it)));
    findings
}

/// `section` is one version of the changelog, beginning with its number.
fn changelog_problem(section: &str, version: &str) -> Option<String> {
    let mut parts = section.split("\n### ");
    let title = parts.next().unwrap_or_default().trim();
    let number = title.lines().next().unwrap_or_default();
    if earlier_release(number, version).is_some() {
        return Some(format!(
            "has the older version {number}: move it to {OLDER_CHANGES}"
        ));
    }
    let first_heading = parts.next().and_then(|it| it.lines().next());
    if title != number || first_heading != Some(STEPS) {
        return Some(format!("begin {number} with the heading `### {STEPS}`"));
    }
    let mut words = Words::default();
    parts.for_each(|part| words.add(part));
    (words.all >= CHANGES_WORDS_LIMIT).then(|| {
        format!(
            "{number} has {} words besides its steps: shorten it to under {CHANGES_WORDS_LIMIT}",
            words.all
        )
    })
}

fn is_about_today(path: &Path) -> bool {
    let is_manual = path.starts_with(MANUAL) || path == Path::new(README);
    is_manual && is_page(path) && !HISTORY.iter().any(|it| path.ends_with(it))
}

/// This project's releases are `0.N.0`.
fn earlier_release<'a>(line: &'a str, version: &str) -> Option<&'a str> {
    let minor = |text: &str| {
        text.strip_prefix("0.")?
            .strip_suffix(".0")?
            .parse::<u32>()
            .ok()
    };
    let words = line.split(|it: char| !it.is_ascii_alphanumeric() && it != '.');
    let mut words = words.map(|word| word.trim_end_matches('.'));
    words.find(|word| minor(word).is_some_and(|it| it > 0 && Some(it) < minor(version)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(pages: &[(&str, &str)]) -> Vec<String> {
        let index = "## Start\n- [A](a.md): a\n## Internals\n- [B](b.md): b\n";
        let pages = pages.iter().copied().chain([("README.md", index)]);
        let texts = pages.map(|(name, text)| (Path::new(MANUAL).join(name), text.to_owned()));
        let found = check(&texts.collect(), "0.5.0").into_iter();
        found.map(|it| it.problem).collect()
    }

    #[test]
    fn only_the_main_path_has_limits_on_its_words_and_tables() {
        let long = "word ".repeat(WORDS_MAX + 1);
        for page in [long.as_str(), "One two.\n| three | --- |"] {
            assert_eq!(problems(&[("a.md", page)]).len(), 1);
            assert_eq!(problems(&[("b.md", page)]), [""; 0]);
            assert_eq!(problems(&[("a.md", &format!("<!-- {page} -->"))]), [""; 0]);
        }
    }

    #[test]
    fn only_the_pages_about_releases_name_an_earlier_one() {
        let found = problems(&[("b.md", "It differs in 0.4.0.")]);
        assert!(found[0].starts_with("names release 0.4.0"), "{found:?}");
        let others = "0.5.0 listens on 0.0.0.0 and 10.1.0.0, beside Java 5.4.0";
        let pages = [("b.md", others), ("upgrading.md", "From 0.4.0")];
        assert_eq!(problems(&pages), [""; 0]);
    }

    #[test]
    fn a_version_in_the_changelog_is_current_begins_with_its_steps_and_is_otherwise_short() {
        let problems = |section: &str| {
            let texts = [(CHANGELOG.into(), format!("# Changelog\n\n## {section}"))];
            let found = check(&texts.into(), "0.5.0").into_iter();
            found.map(|it| it.problem).collect::<Vec<_>>()
        };
        let long = "word ".repeat(CHANGES_WORDS_LIMIT);
        let steps = format!("### {STEPS}\n\n#### Flags\n\n{long}\n");
        let good = format!("0.5.0\n\n{steps}\n### New\n\nOne.\n");
        assert_eq!(problems(&good), [""; 0]);
        for (section, said) in [
            (format!("{good}{long}"), "shorten it"),
            (format!("0.5.0\n\n### New\n\n{steps}"), "begin 0.5.0"),
            (format!("0.5.0\n\nA summary.\n\n{steps}"), "begin 0.5.0"),
            (format!("{good}\n## 0.4.0\n\n{steps}"), OLDER_CHANGES),
        ] {
            let found = problems(&section);
            assert!(found.len() == 1 && found[0].contains(said), "{found:?}");
        }
    }
}

//! Rules of the project that no compiler or linter checks.
//!
//! **Invariant:** a rule is a function from text to [`Finding`]s; each finding names the place and
//! what to do.

mod cycles;
mod drift;
mod features;
mod fields;
mod functions;
mod layers;
mod links;
mod manual;
mod parts;
mod source;
mod tables;
mod tokens;
mod translations;

use crate::version::{self, VERSION};
use crate::workspace::{self, say};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

/// Something to put right.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    /// Where.
    pub(crate) path: PathBuf,
    /// The line, counted from 1; 0 for the whole file.
    pub(crate) line: usize,
    /// What is wrong and what to do.
    pub(crate) problem: String,
}

impl Finding {
    pub(crate) fn new(path: &Path, line: usize, problem: impl Into<String>) -> Self {
        Self {
            path: path.to_owned(),
            line,
            problem: problem.into(),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.path.display(), self.line, self.problem)
    }
}

/// Runs every rule; `Ok(false)` if one found something.
pub(crate) fn run() -> anyhow::Result<bool> {
    let packages = workspace::packages()?;
    let mut findings = layers::check(&packages);
    let mut imports = cycles::ROOTS.map(cycles::Imports::under);
    let files = workspace::files()?;
    let mut texts = BTreeMap::new();
    for path in &files {
        texts.extend(workspace::text(path)?.map(|text| (path.clone(), text)));
    }
    for (path, text) in &texts {
        findings.extend(source::machine_paths(path, text));
        if path.extension().is_some_and(|extension| extension == "rs") {
            let layer = layers::layer_of_file(&packages, path);
            for of_root in &mut imports {
                of_root.add(path, text);
            }
            findings.extend(source::check(path, text));
            findings.extend(functions::check(path, text, layer));
        }
    }
    findings.extend(imports.iter().filter_map(cycles::Imports::check));
    findings.extend(links::check(&files, &texts));
    findings.extend(manual::check(&texts, VERSION));
    findings.extend(translations::check(&texts));
    findings.extend(tables::check(&texts));
    findings.extend(parts::check(&texts));
    findings.extend(fields::check(&texts));
    findings.extend(version::check(VERSION)?);
    findings.extend(features::check()?);
    findings.extend(drift::check()?);
    findings.extend(drift::charts()?);
    findings.extend(drift::figures()?);
    for finding in &findings {
        say(&finding.to_string());
    }
    say(&format!(
        "tidy: {} files, {} findings",
        texts.len(),
        findings.len()
    ));
    Ok(findings.is_empty())
}

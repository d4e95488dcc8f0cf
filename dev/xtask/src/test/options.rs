//! The command line of `cargo xtask test`.
//!
//! **Invariant:** a depth, label or slice that does not exist is an error that names the nearest one.

use super::catalogue::{self, RUST};
use super::row::{Depth, Kind, Row};
use super::slices::{self, Slice};
use anyhow::Context as _;
use std::collections::BTreeSet;

/// Stands for every test of a suite whose own tool finds them.
pub(super) const ALL: &str = "all";

/// `TEXT`, `SUITE::TEXT` or `CRATE::TEXT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Filter {
    pub(super) given: String,
    pub(super) suite: Option<&'static str>,
    pub(super) package: Option<String>,
    pub(super) text: String,
}

impl Filter {
    fn parse(given: &str, packages: &[&str]) -> Self {
        let mut text = given;
        let mut take = |name: &str| {
            let rest = text.strip_prefix(name).and_then(|it| it.strip_prefix("::"));
            rest.inspect(|rest| text = rest).is_some()
        };
        let suite = catalogue::suites().find(|row| take(row.name));
        let may_name_crate = suite.is_none_or(|row| row.kind == Kind::Rust);
        let package = packages.iter().find(|name| may_name_crate && take(name));
        Self {
            given: given.to_owned(),
            suite: suite.map(|row| row.name).or(package.map(|_| RUST)),
            package: package.map(|name| (*name).to_owned()),
            text: if suite.is_some() && text == ALL {
                ""
            } else {
                text
            }
            .to_owned(),
        }
    }

    /// Whether it can match tests of the row.
    pub(super) fn concerns(&self, row: &Row) -> bool {
        self.suite.map_or(!row.is_repeat, |suite| suite == row.name)
    }

    /// Whether it can leave out tests of the row. A Rust test that is skipped must not run in the repeat either.
    pub(super) fn skips_in(&self, row: &Row) -> bool {
        let is_of_rust = self.suite.is_none_or(|suite| suite == RUST) && !self.is_whole();
        self.concerns(row) || (is_of_rust && row.kind == Kind::Rust)
    }

    /// Whether it is the name of a suite and no more.
    pub(super) fn is_whole(&self) -> bool {
        self.suite.is_some() && self.package.is_none() && self.text.is_empty()
    }

    /// Whether it matches a test of a row that it concerns.
    pub(super) fn matches(&self, name: &str) -> bool {
        let rest = self.package.as_ref().map_or(Some(name), |package| {
            name.strip_prefix(package.as_str())?.strip_prefix("::")
        });
        rest.is_some_and(|rest| rest.contains(&self.text))
    }
}

#[derive(Debug, Default)]
pub(super) struct Options {
    pub(super) filters: Vec<Filter>,
    pub(super) skips: Vec<Filter>,
    pub(super) labels: Vec<&'static str>,
    pub(super) given_depth: Option<Depth>,
    /// What the quick depth compares with.
    pub(super) since: Option<String>,
    pub(super) seed: Option<u32>,
    pub(super) list: bool,
    pub(super) list_suites: bool,
    pub(super) list_slices: bool,
    /// Whether that list is JSON.
    pub(super) json: bool,
    /// The slices that `--slice` names.
    pub(super) slices: Vec<Slice>,
    pub(super) production_image: bool,
}

impl Options {
    /// `packages` are the names of the workspace's crates.
    pub(super) fn parse(words: &[&str], packages: &[&str]) -> anyhow::Result<Self> {
        let mut words = words
            .iter()
            .flat_map(|word| word.splitn(if word.starts_with("--") { 2 } else { 1 }, '='));
        let mut options = Self::default();
        while let Some(word) = words.next() {
            let mut value = || {
                let value = words.next().filter(|value| !value.is_empty());
                value.with_context(|| format!("{word} needs a value"))
            };
            match word {
                "--list" => options.list = true,
                "--suites" => options.list_suites = true,
                "--slices" => options.list_slices = true,
                "--slice" => options.slices.extend(slices::named(value()?)?),
                "-o" => {
                    anyhow::ensure!(value()? == "json", "-o takes only `json`");
                    options.json = true;
                }
                "--production-image" => options.production_image = true,
                "--skip" => options.skips.push(Filter::parse(value()?, packages)),
                "--label" => options.labels.push(label(value()?)?),
                "--depth" => options.given_depth = Some(depth(value()?)?),
                "--since" => options.since = Some(value()?.to_owned()),
                "--seed" => {
                    options.seed = Some(value()?.parse().context("--seed takes a whole number")?);
                }
                _ if word.starts_with('-') || word.is_empty() => {
                    anyhow::bail!("`{word}` is no option or filter: see `cargo xtask --help`")
                }
                _ => options.filters.push(Filter::parse(word, packages)),
            }
        }
        anyhow::ensure!(
            options.since.is_none() || options.depth() == Depth::Quick,
            "--since needs --depth quick"
        );
        anyhow::ensure!(
            options.list_slices || !options.json,
            "-o json needs --slices"
        );
        anyhow::ensure!(
            options.slices.is_empty() || options.runs_slices(),
            "a slice runs whole, as the depth full has it: give --slice no filter, label, --skip, \
             --production-image or other depth"
        );
        Ok(options)
    }

    /// Whether the run is made of whole slices, whose passes are recorded.
    pub(super) fn runs_slices(&self) -> bool {
        self.depth() == Depth::Full
            && !self.is_narrowed()
            && self.skips.is_empty()
            && !self.production_image
    }

    /// Whether filters or labels narrow the run.
    pub(super) fn is_narrowed(&self) -> bool {
        !self.filters.is_empty() || !self.labels.is_empty()
    }

    pub(super) fn depth(&self) -> Depth {
        let otherwise = if self.is_narrowed() || !self.slices.is_empty() {
            Depth::Full
        } else {
            Depth::Usual
        };
        self.given_depth.unwrap_or(otherwise)
    }

    /// The variables through which `--seed` reaches each generator.
    pub(super) fn seed_variables(&self) -> Vec<(&'static str, String)> {
        /// The simulation counts up from its first seed, so that each run needs a range of its own.
        const SIMULATED_MAX: u64 = 10_000;
        let Some(seed) = self.seed else {
            return Vec::new();
        };
        let names = [
            "PROPTEST_RNG_SEED",
            "E2E_FAILOVER_SEED",
            "E2E_KILL_SEED",
            "E2E_EDITS_SEED",
        ];
        let mut variables = names.map(|name| (name, seed.to_string())).to_vec();
        let first = u64::from(seed.saturating_sub(1)) * SIMULATED_MAX;
        variables.push(("SIM_FIRST", first.to_string()));
        variables
    }
}

fn label(given: &str) -> anyhow::Result<&'static str> {
    let labels: BTreeSet<_> = catalogue::suites().flat_map(Row::labels).collect();
    if let Some(label) = labels.get(given) {
        return Ok(label);
    }
    anyhow::ensure!(
        catalogue::suites().all(|row| row.name != given),
        "`{given}` is a suite, not a label: run `cargo xtask test {given}::`"
    );
    Err(unknown("label", given, &Vec::from_iter(labels)))
}

fn depth(given: &str) -> anyhow::Result<Depth> {
    let found = Depth::ALL.into_iter().find(|depth| depth.name() == given);
    let names = Depth::ALL.map(Depth::name);
    found.ok_or_else(|| unknown("depth", given, &names.each_ref().map(String::as_str)))
}

pub(super) fn unknown(what: &str, given: &str, known: &[&str]) -> anyhow::Error {
    let nearest = known
        .iter()
        .min_by_key(|it| strsim::damerau_levenshtein(it, given));
    anyhow::anyhow!(
        "there is no {what} `{given}`. Did you mean `{}`? All of them: {}",
        nearest.unwrap_or(&""),
        known.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(words: &[&str]) -> String {
        Options::parse(words, &[]).unwrap_err().to_string()
    }

    #[test]
    fn an_unknown_label_depth_or_slice_is_an_error_with_the_nearest_one() {
        assert!(error(&["--label", "fualts"]).contains("Did you mean `faults`?"));
        assert!(error(&["--label=stalls"]).contains("cargo xtask test stalls::"));
        assert!(error(&["--depth=quik"]).contains("Did you mean `quick`?"));
        assert!(error(&["--slice", "stalls1"]).contains("Did you mean `stalls-1`?"));
        assert_eq!(error(&["--skip"]), "--skip needs a value");
        assert_eq!(error(&["--since", "main"]), "--since needs --depth quick");
    }

    #[test]
    fn a_slice_cannot_be_narrowed() {
        for word in ["a", "--label=faults", "--skip=a", "--depth=ci"] {
            assert!(error(&["--slice=upgrade", word]).contains("runs whole"));
        }
    }

    #[test]
    fn a_filter_may_begin_with_a_suite_a_crate_or_both() {
        let parts = |given| {
            let filter = Filter::parse(given, &["rmq-net"]);
            (filter.suite, filter.package.is_some(), filter.text)
        };
        assert_eq!(
            parts("java-grpc::Timer"),
            (Some("java-grpc"), false, "Timer".into())
        );
        assert_eq!(parts("java::all"), (Some("java"), false, String::new()));
        assert_eq!(
            parts("rmq-net::tls::"),
            (Some("rust"), true, "tls::".into())
        );
        assert_eq!(parts("rust::rmq-net::a"), (Some("rust"), true, "a".into()));
        assert_eq!(parts("tls::a=b"), (None, false, "tls::a=b".into()));
    }

    #[test]
    fn consecutive_seeds_simulate_ranges_that_do_not_overlap() {
        let first = |seed| {
            let options = Options::parse(&["--seed", seed], &[]).unwrap();
            options.seed_variables().pop().unwrap()
        };
        assert_eq!(first("1"), ("SIM_FIRST", "0".to_owned()));
        assert_eq!(first("2"), ("SIM_FIRST", "10000".to_owned()));
    }
}

//! What the [catalogue](super::catalogue) can say about a suite or a build.
//!
//! **Invariant:** a row is plain data, so choosing tests starts no process.

use super::needs::Need;
use super::schedule::Turn;

/// How much of the catalogue a run takes. Each depth includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Depth {
    /// What a change touches.
    Quick,
    /// The README's command: it needs no root and installs nothing.
    Usual,
    /// What every change must pass.
    Ci,
    /// All that one host runs in some hours, in [slices](super::slices).
    Full,
    /// Also what needs a job of its own in the weekly workflow.
    Weekly,
}

impl Depth {
    pub(super) const ALL: [Self; 5] =
        [Self::Quick, Self::Usual, Self::Ci, Self::Full, Self::Weekly];

    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// What a row starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The unit and integration tests of the crates.
    Rust,
    /// `cargo test` with these arguments, counted by its result lines.
    CargoTest(&'static str),
    /// Cargo with these arguments: a build or a lint, which passes or fails as a whole.
    Cargo(&'static str),
    /// This suite of the runner in `e2e`, counted by its report.
    Runner(&'static str),
}

/// What brings a row into a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// The selector, from this depth on.
    Depth(Depth),
    /// A chosen row that cannot run without it.
    Required,
    /// A run without filters that has this suite. The suite would otherwise do the work itself, later.
    AheadOf(&'static str),
}

/// A suite or a build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Row {
    /// Begins the names of its tests, and names its log.
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) reason: Reason,
    pub(super) turn: Turn,
    labels: &'static str,
    pub(super) needs: &'static [Need],
    /// The build that it needs, beside the binaries.
    pub(super) build: Option<&'static str>,
    /// Parts of the names of the tests that already run at the depth `ci`.
    pub(super) sample: &'static [&'static str],
    /// The patterns that its tool gets unless a filter gives others.
    pub(super) patterns: &'static [&'static str],
    /// Its environment, unless the caller's has these variables.
    pub(super) variables: &'static [(&'static str, &'static str)],
    sources: &'static str,
    /// It runs tests of another row again, so only a filter with its name selects from it.
    pub(super) is_repeat: bool,
}

impl Row {
    /// A suite of the runner. It runs beside its neighbours.
    pub(super) const fn suite(name: &'static str, depth: Depth, labels: &'static str) -> Self {
        Self::new(name, depth, labels, Kind::Runner(name)).turn(Turn::Together)
    }

    pub(super) const fn build(name: &'static str, kind: Kind) -> Self {
        Self {
            reason: Reason::Required,
            ..Self::new(name, Depth::Quick, "", kind)
        }
    }

    /// Work in the background, while the suites before `suite` wait for their servers.
    pub(super) const fn ahead_of(suite: &'static str, name: &'static str, kind: Kind) -> Self {
        Self {
            reason: Reason::AheadOf(suite),
            ..Self::build(name, kind).turn(Turn::Background)
        }
    }

    /// `labels` are separated by spaces. It has the host to itself.
    pub(super) const fn new(
        name: &'static str,
        depth: Depth,
        labels: &'static str,
        kind: Kind,
    ) -> Self {
        Self {
            name,
            kind,
            reason: Reason::Depth(depth),
            turn: Turn::Exclusive,
            labels,
            needs: &[],
            build: None,
            sample: &[],
            patterns: &[],
            variables: &[],
            sources: "",
            is_repeat: false,
        }
    }

    pub(super) const fn turn(self, turn: Turn) -> Self {
        Self { turn, ..self }
    }

    pub(super) const fn needs(self, needs: &'static [Need]) -> Self {
        Self { needs, ..self }
    }

    pub(super) const fn after(self, build: &'static str) -> Self {
        let build = Some(build);
        Self { build, ..self }
    }

    pub(super) const fn sample(self, sample: &'static [&'static str]) -> Self {
        Self { sample, ..self }
    }

    pub(super) const fn patterns(self, patterns: &'static [&'static str]) -> Self {
        Self { patterns, ..self }
    }

    pub(super) const fn with(self, variables: &'static [(&'static str, &'static str)]) -> Self {
        Self { variables, ..self }
    }

    /// Its own files outside `e2e/src/suite/NAME`: folders, or endings such as `*.md`, separated by spaces.
    pub(super) const fn sources(self, sources: &'static str) -> Self {
        Self { sources, ..self }
    }

    pub(super) const fn repeat(self) -> Self {
        Self {
            is_repeat: true,
            ..self
        }
    }

    pub(super) fn labels(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.labels.split_whitespace()
    }

    /// The depth from which all of its tests run. A build has none.
    pub(super) fn depth(&self) -> Option<Depth> {
        match self.reason {
            Reason::Depth(depth) => Some(depth),
            Reason::Required | Reason::AheadOf(_) => None,
        }
    }

    /// Whether it reports single tests.
    pub(super) fn counts(&self) -> bool {
        !matches!(self.kind, Kind::Cargo(_))
    }

    /// Whether the file is one of its own.
    pub(super) fn owns(&self, file: &str) -> bool {
        let module = format!("e2e/src/suite/{}", self.name.replace('-', "_"));
        let mut sources = self.sources.split_whitespace().chain([module.as_str()]);
        sources.any(|source| match source.strip_prefix('*') {
            Some(ending) => file.ends_with(ending),
            None => file
                .strip_prefix(source)
                .is_some_and(|rest| rest.starts_with('/') || rest == ".rs"),
        })
    }
}

//! A target, and the valid inputs from which a fuzzer derives others.
//!
//! **Invariant:** wire formats start from the bytes that Java's classes wrote, where the golden files have them.

const GOLDEN: [&str; 5] = [
    include_str!("../../../crates/protocol/tests/fixtures/frames.golden"),
    include_str!("../../../crates/protocol/tests/fixtures/records.golden"),
    include_str!("../../../crates/protocol/tests/fixtures/bodies.golden"),
    include_str!("../../../crates/protocol/tests/fixtures/admin_bodies.golden"),
    include_str!("../../../crates/protocol/tests/fixtures/pop.golden"),
];

/// A check of a parser, and where a fuzzer starts.
#[derive(Debug)]
pub struct Target {
    /// Its name on the command line.
    pub name: &'static str,
    /// Checks one input.
    pub run: fn(&[u8]),
    /// Its valid inputs.
    pub seeds: Seeds,
}

impl Target {
    /// A row of a table of targets.
    pub const fn new(name: &'static str, run: fn(&[u8]), seeds: Seeds) -> Self {
        Self { name, run, seeds }
    }
}

/// Where a target's valid inputs come from.
#[derive(Debug)]
pub enum Seeds {
    /// The lines of the golden files whose names begin with one of these.
    Golden(&'static [&'static str]),
    /// These bytes.
    Texts(&'static [&'static [u8]]),
    /// What this function returns.
    Made(fn() -> Vec<Vec<u8>>),
}

impl Seeds {
    /// The inputs, of which there is at least one.
    pub fn inputs(&self) -> Vec<Vec<u8>> {
        let inputs: Vec<Vec<u8>> = match self {
            Self::Golden(prefixes) => GOLDEN
                .iter()
                .flat_map(|text| text.lines())
                .filter(|line| prefixes.iter().any(|prefix| line.starts_with(prefix)))
                .filter_map(|line| hex::decode(line.split_once(' ')?.1).ok())
                .collect(),
            Self::Texts(texts) => texts.iter().map(|text| text.to_vec()).collect(),
            Self::Made(make) => make(),
        };
        assert!(!inputs.is_empty(), "{self:?} gives no input");
        inputs
    }
}

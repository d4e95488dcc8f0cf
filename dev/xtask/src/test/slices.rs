//! The slices of the depth `full`: groups of suites that run, and are recorded, by themselves.
//!
//! **Invariant:** every test of that depth is in exactly one slice, or its suite is [`COVERED`] by one that is.

use super::options::unknown;
use super::row::Row;
use std::time::Duration;

/// A slice that takes longer on two cores, with its builds, should be split.
pub(super) const TIME_LIMIT: Duration = Duration::from_mins(45);

/// Suites that run together, or one suite that is too long for that.
struct Group {
    name: &'static str,
    /// Separated by spaces.
    suites: &'static str,
    /// The ratio in which its tests are divided among its slices, by number.
    shares: &'static [usize],
}

const fn whole(name: &'static str, suites: &'static str) -> Group {
    Group {
        name,
        suites,
        shares: &[1],
    }
}

const fn divided(suite: &'static str, shares: &'static [usize]) -> Group {
    Group {
        name: suite,
        suites: suite,
        shares,
    }
}

/// Those that are most likely to find a fault soon come first.
#[rustfmt::skip]
const GROUPS: &[Group] = &[
    whole("basics", "clippy clippy-kind tidy doc failover java java-grpc lifecycle formats charts benchmark-harness portable"),
    divided("rust-thorough", &[1, 1]),
    whole("upgrade", "upgrade"),
    whole("durability", "durability kill outages"),
    whole("failover", "failover-network failover-java unnoticed"),
    whole("clients", "go mqadmin security java-binary python-grpc node-grpc go-grpc rust-grpc security-others"),
    whole("beside-java", "differential differential-grpc admin-java sql swap swap-light swap-timers swap-transactions"),
    whole("archive", "archive archive-others retention retention-others"),
    whole("delivery", "lite lite-others lite-limits order"),
    whole("operations", "stuck quotas console"),
    whole("manual", "first-run manual laptop"),
    divided("lifecycle-others", &[1, 1]),
    whole("migrate", "migrate migrate-others"),
    divided("stalls", &[1, 1]),
    whole("simulation", "simulation"),
    // Its last tests take minutes each, and run one at a time.
    divided("kubernetes", &[4, 4, 4, 4, 4, 1, 3]),
    whole("platforms", "kubernetes-ipv6 kubernetes-fixture release"),
    whole("image", "image"),
];

/// A suite that no slice runs, because another one runs the same tests with more cases.
pub(super) struct Covered {
    pub(super) suite: &'static str,
    pub(super) by: &'static str,
}

pub(super) const COVERED: &[Covered] = &[
    Covered {
        suite: "rust",
        by: "rust-thorough",
    },
    Covered {
        suite: "differential-sample",
        by: "differential",
    },
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Slice {
    pub(super) name: String,
    pub(super) suites: &'static str,
    /// Counted from 0.
    part: usize,
    /// Those of all slices of its group.
    shares: &'static [usize],
}

impl Slice {
    pub(super) fn has(&self, row: &Row) -> bool {
        self.suites.split(' ').any(|suite| suite == row.name)
    }

    /// Whether it has only a share of its suite's tests.
    pub(super) fn is_part(&self) -> bool {
        self.shares.len() > 1
    }

    /// Its share of all tests of its suite. Neighbours stay together, since they may share a cluster.
    pub(super) fn share<T>(&self, tests: Vec<T>) -> Vec<T> {
        let total: usize = self.shares.iter().sum();
        let before: usize = self.shares[..self.part].iter().sum();
        let start = tests.len() * before / total;
        let end = tests.len() * (before + self.shares[self.part]) / total;
        tests.into_iter().take(end).skip(start).collect()
    }
}

impl Group {
    fn slices(&self) -> impl Iterator<Item = Slice> {
        (0..self.shares.len()).map(|part| Slice {
            name: match self.shares.len() {
                1 => self.name.to_owned(),
                _ => format!("{}-{}", self.name, part + 1),
            },
            suites: self.suites,
            part,
            shares: self.shares,
        })
    }
}

pub(super) fn all() -> Vec<Slice> {
    GROUPS.iter().flat_map(Group::slices).collect()
}

/// The slice of this name, or all parts of the suite of this name.
pub(super) fn named(given: &str) -> anyhow::Result<Vec<Slice>> {
    if let Some(group) = GROUPS.iter().find(|group| group.name == given) {
        return Ok(group.slices().collect());
    }
    let slices = all();
    let names: Vec<&str> = slices.iter().map(|slice| slice.name.as_str()).collect();
    let found = slices.iter().find(|slice| slice.name == given);
    let found = found.ok_or_else(|| unknown("slice", given, &names))?;
    Ok(vec![found.clone()])
}

#[cfg(test)]
mod tests {
    use super::super::catalogue;
    use super::super::row::Depth;
    use super::*;

    #[test]
    fn every_suite_of_the_depth_full_is_in_one_group_or_covered_by_a_suite_that_is() {
        let grouped = GROUPS.iter().flat_map(|group| group.suites.split(' '));
        let grouped: Vec<_> = grouped.collect();
        assert!(COVERED.iter().all(|it| grouped.contains(&it.by)));
        let mut found = grouped;
        found.extend(COVERED.iter().map(|it| it.suite));
        found.sort_unstable();
        let rows = catalogue::suites().filter(|row| row.depth() <= Some(Depth::Full));
        let mut wanted: Vec<_> = rows.map(|row| row.name).collect();
        wanted.sort_unstable();
        assert_eq!(found, wanted);
    }

    #[test]
    fn the_parts_of_a_suite_have_each_of_its_tests_once_and_in_order() {
        let parts = named("kubernetes").unwrap();
        for count in 0..50 {
            let tests: Vec<_> = (0..count).collect();
            let shares = parts.iter().flat_map(|part| part.share(tests.clone()));
            assert_eq!(shares.collect::<Vec<_>>(), tests);
        }
    }

    #[test]
    fn each_part_has_as_many_tests_as_its_share_says() {
        let tests: Vec<_> = (0..12).collect();
        let group = divided("suite", &[4, 1, 1]);
        let counts = group.slices().map(|part| part.share(tests.clone()).len());
        assert_eq!(counts.collect::<Vec<_>>(), [8, 2, 2]);
    }

    #[test]
    fn a_name_means_one_slice_or_all_parts_and_a_wrong_one_gets_a_suggestion() {
        let names = |given| {
            let slices = named(given).unwrap().into_iter();
            slices.map(|slice| slice.name).collect::<Vec<_>>()
        };
        assert_eq!(names("stalls"), ["stalls-1", "stalls-2"]);
        assert_eq!(names("stalls-2"), ["stalls-2"]);
        let error = named("upgarde").unwrap_err().to_string();
        assert!(error.contains("Did you mean `upgrade`?"), "{error}");
    }
}

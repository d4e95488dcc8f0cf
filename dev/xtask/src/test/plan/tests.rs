//! What each command line selects, from a few made-up tests.

use super::*;

fn list(row: &Row) -> Option<Vec<Test>> {
    let names: &[&str] = match row.name {
        "rust" | "rust-thorough" => &["rmq-net::tls::a_master_hangs_up", "rmq-types::names::a_dot"],
        "stalls" => &[
            "production: a master whose volume hangs is replaced",
            "pair: a slow replica",
        ],
        "large" => &["plain"],
        _ => return None,
    };
    let test = |name: &&str| Test {
        name: (*name).to_owned(),
        own_name: (*name).to_owned(),
    };
    Some(names.iter().map(test).collect())
}

fn plan(words: &[&str]) -> anyhow::Result<Vec<Step>> {
    let options = Options::parse(words, &["rmq-net", "rmq-types"])?;
    Planner::new(&options, None, &mut |row, _| Ok(list(row))).plan(false)
}

fn rows(words: &[&str]) -> Vec<&'static str> {
    plan(words)
        .unwrap()
        .iter()
        .map(|step| step.row.name)
        .collect()
}

fn names(words: &[&str]) -> Vec<String> {
    plan(words).unwrap().iter().flat_map(Step::names).collect()
}

fn error(words: &[&str]) -> String {
    plan(words).unwrap_err().to_string()
}

#[test]
fn the_plain_command_runs_the_rust_tests_a_failover_and_the_java_clients() {
    let usual = [
        "build-binaries",
        "build-tests",
        "doc",
        "failover",
        "java",
        "java-grpc",
        "rust",
    ];
    assert_eq!(rows(&[]), usual);
}

#[test]
fn whole_suites_are_chosen_without_a_build_to_list_them() {
    for words in [
        &[][..],
        &["--depth=ci", "--skip=tidy::"],
        &["stalls::"],
        &["--label=faults"],
    ] {
        let options = Options::parse(words, &[]).unwrap();
        let mut refuse = |row: &Row, _: &[String]| anyhow::bail!("{} was listed", row.name);
        Planner::new(&options, None, &mut refuse)
            .plan(false)
            .unwrap();
    }
}

#[test]
fn a_text_finds_tests_of_every_kind_but_no_repeat_of_them() {
    let found = [
        "rust::rmq-net::tls::a_master_hangs_up",
        "stalls::production: a master whose volume hangs is replaced",
    ];
    assert_eq!(names(&["hangs"]), found);
    assert_eq!(names(&["hangs", "--label=faults"]), found[1..]);
    assert_eq!(names(&["hangs", "--depth=usual"]), found[..1]);
    assert_eq!(names(&["hangs", "--skip=volume"]), found[..1]);
}

#[test]
fn the_name_of_a_crate_builds_only_that_crate() {
    let steps = plan(&["rmq-types::dot"]).unwrap();
    let [
        Step {
            tests: Tests::Listed { packages, tests },
            ..
        },
    ] = &steps[..]
    else {
        unreachable!("{steps:?}");
    };
    assert_eq!(packages, &["rmq-types"]);
    assert_eq!(tests.len(), 1);
}

#[test]
fn a_suite_in_another_language_gets_the_pattern_and_its_namesakes_do_not() {
    assert_eq!(
        names(&["java::TagsTest", "go::"]),
        ["java::TagsTest", "go::all"]
    );
    assert!(error(&["--skip=java::TagsTest"]).contains("--skip java::"));
}

#[test]
fn a_weekly_suite_runs_by_its_name_or_depth_only() {
    assert_eq!(names(&["large::plain"]), ["large::plain"]);
    assert!(!rows(&["--depth=full"]).contains(&"large"));
    assert!(rows(&["--depth=weekly", "--label=soak"]).contains(&"large"));
    assert!(error(&["--label=soak"]).contains("--suites"));
}

#[test]
fn a_filter_that_matches_nothing_is_an_error_even_beside_one_that_matches() {
    assert!(error(&["hangs", "slow replika"]).contains("`stalls::pair: a slow replica`"));
    assert!(error(&["stals::"]).contains("`stalls::`"));
    assert!(error(&["--skip=no such test"]).contains("matches no test"));
    assert!(error(&["stalls::", "--depth=usual"]).contains("leave out stalls"));
}

#[test]
fn a_label_that_the_depth_leaves_empty_is_an_error_even_beside_another() {
    assert!(error(&["--label=faults", "--label=soak"]).contains("the label soak has no test"));
}

#[test]
fn a_skipped_rust_test_does_not_run_again_with_all_its_cases() {
    for skip in ["--skip=hangs_up", "--skip=rmq-net::"] {
        let mut chosen = names(&["--label=rust", skip]);
        chosen.retain(|name| name.starts_with("rust-thorough::"));
        assert_eq!(chosen, ["rust-thorough::rmq-types::names::a_dot"]);
    }
}

#[test]
fn ci_begins_with_the_lints_and_runs_samples_whose_tests_may_not_skip_themselves() {
    let steps = plan(&["--depth=ci"]).unwrap();
    assert_eq!(steps[0].row.name, "clippy");
    let samples = steps.iter().filter(|step| !step.may_skip);
    let samples: Vec<_> = samples.map(|step| step.row.name).collect();
    assert_eq!(samples, ["durability", "kill", "stalls", "kubernetes"]);
    assert_eq!(names(&["--depth=ci", "--list", "stalls::"]).len(), 1);
    assert!(
        plan(&["--depth=full"])
            .unwrap()
            .iter()
            .all(|step| step.may_skip)
    );
}

#[test]
fn kubernetes_runs_the_dev_build_unless_the_production_image_is_asked_for() {
    let has_dev_image = |words| {
        let step = plan(words).unwrap().pop().unwrap();
        step.variables.iter().any(|(name, _)| *name == DEV_IMAGE.0)
    };
    assert!(has_dev_image(&["kubernetes::"]));
    assert!(!has_dev_image(&["kubernetes::", "--production-image"]));
}

#[test]
fn a_slice_has_its_suites_whole_or_its_share_of_one_and_their_builds() {
    let steps = |name| {
        let options = Options::parse(&["--slice", name], &[]).unwrap();
        let mut list = |row: &Row, _: &[String]| Ok(list(row));
        let planner = Planner::new(&options, None, &mut list);
        planner.within(options.slices.first()).plan(false).unwrap()
    };
    let rows: Vec<_> = steps("durability").iter().map(|it| it.row.name).collect();
    assert_eq!(rows, ["build-binaries", "durability", "kill", "outages"]);
    let names = |name| steps(name).iter().flat_map(Step::names).collect::<Vec<_>>();
    assert_eq!(
        names("durability"),
        ["durability::all", "kill::all", "outages::all"]
    );
    assert_eq!(names("stalls-2"), ["stalls::pair: a slow replica"]);
}

//! The rules of the comparison, on responses that are written by hand.

use super::*;

/// From a code and facts, as in `0 a=1 a.b=2`. `1!` is an exception, and the effect follows a `>`.
fn seen(text: &str) -> Seen {
    let mut responses = text.split(" > ").map(|text| {
        let mut words = text.split(' ');
        let code = words.next().unwrap();
        let facts = words.filter_map(|word| word.split_once('='));
        let facts = facts.map(|(path, value)| (path.to_owned(), [value.to_owned()].into()));
        Response {
            ending: Ending::Code(code.trim_end_matches('!').parse().unwrap()),
            remark: code.replace('!', "NullPointerException"),
            facts: facts.collect(),
        }
    });
    Seen {
        response: responses.next().unwrap(),
        effect: responses.next(),
    }
}

fn case() -> Case {
    Case {
        row: "PULL".to_owned(),
        name: VALID.to_owned(),
        ..Case::default()
    }
}

/// Each trial has ours, the newer and the older release.
fn compared<'a>(case: &'a Case, trials: &[(Variation, [&str; 3])]) -> Comparison<'a> {
    let trials = trials.iter().map(|(variation, [ours, new, old])| Trial {
        case,
        variation: variation.clone(),
        ours: seen(ours),
        java: [seen(new), seen(old)],
    });
    let mut comparison = Comparison::default();
    comparison.extend(trials.collect());
    comparison
}

fn found(trials: &[(Variation, [&str; 3])]) -> Vec<String> {
    let findings = compared(&case(), trials).findings().into_iter();
    let differences = findings.map(|it| it.difference);
    let lines = differences.map(|it| format!("{}: {}", it.variation, it.what));
    lines.collect()
}

fn alone(sides: [&str; 3]) -> String {
    let found = found(&[(Variation::Unchanged, sides)]);
    found.join("; ").replace("valid: ", "")
}

#[test]
fn what_either_release_serves_must_be_served() {
    assert_eq!(alone(["1", "0", "1"]), "code 1 for 0");
    assert_eq!(alone(["1", "1", "0"]), "code 1 for 0");
    assert_eq!(alone(["0", "1", "0"]), "");
}

#[test]
fn what_neither_serves_is_refused_as_by_one_that_knows_the_request() {
    assert_eq!(alone(["1", "17", "1"]), "");
    assert_eq!(alone(["29", "17", "1"]), "code 29 for 17");
    assert_eq!(alone(["3", "17", "3"]), "code 3 for 17");
    assert_eq!(alone(["0", "3", "3"]), "code 0 for 3");
}

#[test]
fn any_refusal_is_like_an_exception_and_a_success_is_not() {
    assert_eq!(alone(["29", "1!", "1!"]), "");
    assert_eq!(alone(["0", "1!", "1!"]), "code 0 for 1");
}

#[test]
fn fields_are_those_of_the_newer_release_and_none_of_the_older_is_missing() {
    let sides = ["0 a=1 b=2", "0 a=3 c=4 c.d=5", "0 a=6 e=7"];
    assert_eq!(alone(sides), "a 1 for 3; adds b; lacks c; lacks e");
}

#[test]
fn an_effect_is_compared_unless_the_codes_differ_or_java_lacks_the_query() {
    assert_eq!(alone(["0 > 0 a=1", "0 > 0 a=2", "3"]), "then a 1 for 2");
    assert_eq!(alone(["1 > 0 a=1", "0 > 0 a=2", "3"]), "code 1 for 0");
    assert_eq!(alone(["0 > 0 a=1", "3", "0 > 3"]), "");
}

#[test]
fn a_difference_is_named_at_the_simplest_variation_that_shows_it() {
    let field = |edit| Variation::Field("/header/topic".to_owned(), edit);
    let trials = [
        (Variation::Unchanged, ["0 a=1", "0", "0"]),
        (Variation::BinaryHeader, ["0 a=1", "0", "0"]),
        (field(Edit::LeftOut), ["1", "0", "0"]),
        (field(Edit::CapitalKey), ["1", "0", "0"]),
        (field(Edit::Empty), ["17", "0", "0"]),
    ];
    let expected = [
        "valid: adds a",
        "without topic: code 1 for 0",
        "empty topic: code 17 for 0",
    ];
    assert_eq!(found(&trials), expected);
}

#[test]
fn a_capital_key_in_a_body_must_be_read_although_the_newer_release_skips_it() {
    let capital = |ours| {
        let variation = Variation::Field("/body/mode".to_owned(), Edit::CapitalKey);
        let unchanged = (Variation::Unchanged, ["0 a=1", "0 a=1", "3"]);
        found(&[unchanged, (variation, [ours, "0 a=2", "3"])]).concat()
    };
    assert_eq!(capital("0 a=1"), "");
    assert_eq!(capital("0 a=2"), "capital mode: a 2 for 1");
}

#[test]
fn a_pop_at_a_replica_must_have_the_effect_that_it_has_at_javas_master() {
    let pop = Case {
        code: request_code::POP_MESSAGE,
        ..case()
    };
    let next_is_first = "0 > 0 offset=0";
    let next_is_second = "0 > 0 offset=1";
    let differences = |ours, java| {
        let trials = [
            (Variation::Unchanged, [next_is_second, next_is_second, "3"]),
            (Variation::AtReplica, [ours, java, "3"]),
        ];
        let findings = compared(&pop, &trials).findings().into_iter();
        findings.map(|it| it.difference.what).collect::<String>()
    };
    for java in [next_is_first, next_is_second] {
        assert_eq!(differences(next_is_second, java), "");
        assert_eq!(differences(next_is_first, java), "then offset 0 for 1");
    }
}

#[test]
fn a_case_that_java_refuses_or_whose_effect_does_not_show_is_a_fault() {
    let is_sound = |sent, unsent| {
        let trials = [
            (Variation::Unchanged, [sent; 3]),
            (Variation::Unsent, [unsent; 3]),
        ];
        compared(&case(), &trials).check_cases().is_ok()
    };
    assert!(is_sound("0 > 0 a=1", "0 > 22"));
    assert!(!is_sound("0 > 22", "0 > 22"));
    assert!(!is_sound("1 > 0 a=1", "0 > 22"));
}

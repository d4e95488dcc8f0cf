//! What a manifest may look like, and what is said when it does not.

use super::*;
use crate::Flush;

/// A manifest whose `spec:` line is line 5.
fn with(spec: &str) -> String {
    format!("apiVersion: {API_VERSION}\nkind: RocketMQCluster\nmetadata:\n  name: a\n{spec}")
}

fn error(spec: &str) -> String {
    parse_manifest(&with(spec)).unwrap_err().to_string()
}

#[test]
fn a_version_alone_gives_the_defaults() {
    let cluster = parse_manifest(&with("spec:\n  version: 0.1.0\n")).unwrap();
    let spec = &cluster.spec;
    assert_eq!(cluster.cluster_name(), "a");
    assert_eq!((spec.name_server.replicas, spec.brokers.groups), (3, 2));
    assert_eq!(
        (spec.brokers.replicas_per_group, spec.brokers.flush),
        (1, Flush::Async)
    );
    assert_eq!(spec.brokers.broker_name(1), "broker-1");
    assert_eq!(spec.brokers.storage.size.bytes(), 20 << 30);
    assert!(spec.controller.is_none() && spec.proxy.is_none());
    assert!(crate::validate(&cluster).is_empty());
}

#[test]
fn a_section_keeps_the_defaults_of_what_it_does_not_say() {
    let cluster = parse_manifest(&with(
        "spec:\n  version: 0.1.0\n  brokers:\n    groups: 5\n",
    ))
    .unwrap();
    assert_eq!(
        (
            cluster.spec.brokers.groups,
            cluster.spec.brokers.replicas_per_group
        ),
        (5, 1)
    );
}

#[test]
fn an_unknown_field_is_named_with_its_line_and_the_nearest_known_one() {
    let text = "spec:\n  version: 0.1.0\n  brokers:\n    groops: 1\n";
    assert_eq!(
        error(text),
        "line 8: unknown field `groops`; did you mean `groups`?"
    );
    let text = "spec:\n  version: 0.1.0\n  storage:\n    size: 1Gi\n";
    assert!(error(text).starts_with("line 7: unknown field `storage`; valid fields: version,"));
}

#[test]
fn an_unknown_field_beside_spec_and_in_metadata_is_refused_too() {
    let text = "spec:\n  version: 0.1.0\nspek: 1\n";
    assert_eq!(
        error(text),
        "line 7: unknown field `spek`; did you mean `spec`?"
    );
    let text = format!(
        "apiVersion: {API_VERSION}\nkind: RocketMQCluster\nmetadata:\n  nmae: a\nspec: {{}}\n"
    );
    let text = parse_manifest(&text).unwrap_err().to_string();
    assert!(text.starts_with("line 4: unknown field `nmae`"), "{text}");
    assert!(!text.contains("managedFields"), "{text}");
}

#[test]
fn another_kind_or_version_is_said_plainly() {
    let kind = parse_manifest(&format!("apiVersion: {API_VERSION}\nkind: Topic\n")).unwrap_err();
    assert_eq!(
        kind.to_string(),
        "kind is `Topic`, but must be RocketMQCluster"
    );
    let pod = parse_manifest("apiVersion: v1\nkind: Pod\nspec: {a: 1}\n").unwrap_err();
    assert_eq!(
        pod.to_string(),
        "kind is `Pod`, but must be RocketMQCluster"
    );
    let old = parse_manifest("apiVersion: rocketmq.rs/v1\nkind: RocketMQCluster\n").unwrap_err();
    assert!(
        old.to_string()
            .contains("`rocketmq.rs/v1`, but must be rocketmq.rs/v1alpha1")
    );
    let none = parse_manifest("kind: RocketMQCluster\n").unwrap_err();
    assert!(
        none.to_string().starts_with("apiVersion is missing"),
        "{none}"
    );
}

#[test]
fn a_second_cluster_is_refused_with_its_line_but_an_empty_document_is_not() {
    let one = with("spec:\n  version: 0.1.0\n");
    let error = parse_manifest(&format!("{one}---\n{one}")).unwrap_err();
    assert_eq!(error, ManifestError::SeveralClusters { line: 8 });
    let tail = with("spec:\n  version: 0.1.0\n---\n# the end\n\n---\n");
    assert!(parse_manifest(&tail).is_ok());
    assert!(parse_manifest(&format!("---\n{tail}")).is_ok());
}

#[test]
fn an_empty_manifest_is_called_empty() {
    for text in ["", "\n\n", "# nothing\n", "---\n# nothing\n"] {
        assert_eq!(
            parse_manifest(text).unwrap_err(),
            ManifestError::Empty,
            "{text:?}"
        );
    }
}

#[test]
fn values_of_a_wrong_type_are_named_by_line_in_plain_words() {
    let brokers = |line: &str| {
        error(&format!(
            "spec:\n  version: 0.1.0\n  brokers:\n    {line}\n"
        ))
    };
    assert_eq!(
        brokers("groups: two"),
        "line 8, column 13: must be a whole number"
    );
    assert_eq!(
        brokers("groups: 1.5"),
        "line 8, column 13: must be a whole number"
    );
    assert!(brokers("flush: sync").contains("unknown variant `sync`, expected one of Async, Sync"));
    assert_eq!(
        brokers("namePrefix: true"),
        "line 8, column 17: expected a string: write \"true\" in quotes"
    );
    assert!(brokers("config: {a: [1]}").contains("`a` must be a string, a number or a boolean"));
    assert!(brokers("storage: {size: 10GB}").contains("`10GB` is not a valid size"));
}

#[test]
fn a_doubled_key_a_missing_field_and_a_tab_are_named_by_line() {
    assert_eq!(
        error("spec:\n  version: 0.1.0\n  version: 0.1.0\n"),
        "line 7, column 3: duplicate key `version`"
    );
    assert!(error("spec: {}\n").starts_with("line 5, column 7: missing field `version`"));
    assert!(error("spec:\n  version: 0.1.0\n\tx: 1\n").starts_with("line "));
}

#[test]
fn what_kubectl_adds_to_an_object_is_passed_over() {
    let text = format!(
        "apiVersion: {API_VERSION}\nkind: RocketMQCluster\nmetadata:\n  name: a\n  uid: b\n  \
         generation: 3\n  managedFields: [{{a: b}}]\nspec:\n  version: 0.1.0\nstatus:\n  phase: Ready\n"
    );
    assert_eq!(
        parse_manifest(&text).unwrap().metadata.name.as_deref(),
        Some("a")
    );
}

#[test]
fn no_input_breaks_the_parser() {
    for text in [
        "\u{feff}",
        "[",
        "{a: &a [*a]}",
        "a: *b",
        "\0",
        "- 1",
        "!!binary x",
        "&a [*a, *a]",
    ] {
        assert!(parse_manifest(text).is_err(), "{text:?}");
    }
    let deep = "[".repeat(100_000);
    assert!(parse_manifest(&deep).is_err());
}

#[test]
fn an_unknown_field_in_a_part_of_kubernetes_own_is_refused_by_its_path() {
    let tolerations = |field: &str| {
        with(&format!(
            "spec:\n  version: 0.1.0\n  brokers:\n    podTemplate:\n      tolerations:\n      \
             - {{key: a, {field}: Exists}}\n"
        ))
    };
    assert!(parse_manifest(&tolerations("operator")).is_ok());
    assert_eq!(
        parse_manifest(&tolerations("operater"))
            .unwrap_err()
            .to_string(),
        "unknown field `spec.brokers.podTemplate.tolerations[0].operater`"
    );
    let empty =
        with("spec:\n  version: 0.1.0\n  brokers:\n    config: {}\n    podTemplate: {env: []}\n");
    assert!(parse_manifest(&empty).is_ok());
}

/// A template that rendered nothing, a topic, a foreign object, the cluster and a consumer group.
fn rendered() -> String {
    let object = |kind: &str, name: &str| {
        format!(
            "apiVersion: {API_VERSION}\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{cluster: a}}\n"
        )
    };
    let (topic, group) = (object("Topic", "t"), object("ConsumerGroup", "g"));
    let cluster = with("spec:\n  version: 0.1.0\n");
    format!(
        "---\n# empty\n--- # first\n{topic}---\napiVersion: v1\nkind: Secret\nmetadata: {{name: s}}\n\
         ---\n{cluster}---\n{group}"
    )
}

#[test]
fn several_documents_read_alike_in_every_encoding_and_with_either_line_end() {
    for text in [rendered(), rendered().replace('\n', "\r\n")] {
        let marked = format!("\u{feff}{text}");
        let wide = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
        let forms: [Vec<u8>; 4] = [
            text.clone().into(),
            marked.clone().into(),
            wide(u16::to_le_bytes),
            wide(u16::to_be_bytes),
        ];
        for bytes in forms {
            let manifest = read_manifest(&bytes).unwrap();
            assert_eq!(manifest.cluster.cluster_name(), "a");
            assert_eq!(manifest.topics[0].topic_name(), "t");
            assert_eq!(manifest.consumer_groups[0].group_name(), "g");
            assert_eq!(manifest.others, ["Secret s"]);
        }
    }
}

#[test]
fn a_fault_in_a_later_document_is_named_by_its_line_in_the_file() {
    let text = rendered().replace("  version:", "  verison:");
    let line = text
        .lines()
        .position(|line| line.contains("verison"))
        .unwrap()
        + 1;
    assert_eq!(
        parse_manifest(&text).unwrap_err().to_string(),
        format!("line {line}: unknown field `verison`; did you mean `version`?")
    );
}

#[test]
fn a_list_is_read_as_its_items_and_a_fault_names_the_item() {
    let list = |spec: &str| {
        format!(
            "apiVersion: v1\nkind: List\nitems:\n- apiVersion: {API_VERSION}\n  kind: RocketMQCluster\n  \
             metadata: {{name: a, creationTimestamp: null}}\n  spec: {spec}\n"
        )
    };
    let cluster = parse_manifest(&list("{version: 0.1.0, brokers: {groups: 4}}")).unwrap();
    assert_eq!(cluster.spec.brokers.groups, 4);
    assert_eq!(
        parse_manifest(&list("{verison: 0.1.0}"))
            .unwrap_err()
            .to_string(),
        "RocketMQCluster a in the document at line 1: unknown field `verison`; did you mean `version`?"
    );
}

#[test]
fn a_null_is_a_field_that_was_left_out_and_hides_no_other_fault() {
    let nulls = "spec:\n  version: 0.1.0\n  proxy:\n  nameServer: ~\n  brokers:\n    groups: null\n    \
                 config:\n      # fileReservedTime: \"1\"\n";
    let plain = parse_manifest(&with("spec:\n  version: 0.1.0\n")).unwrap();
    assert_eq!(parse_manifest(&with(nulls)).unwrap(), plain);
    let misspelt = error(&format!("{nulls}    groops: 1\n"));
    assert!(
        misspelt.ends_with("unknown field `groops`; did you mean `groups`?"),
        "{misspelt}"
    );
}

#[test]
fn another_encoding_and_a_file_past_the_limit_are_refused_with_the_remedy() {
    let latin = read_manifest(b"kind: a\n# caf\xe9\n").unwrap_err();
    assert_eq!(latin, ManifestError::Encoding { line: 2 });
    let huge = read_manifest(&vec![b'#'; MANIFEST_BYTES_MAX + 1]).unwrap_err();
    assert_eq!(huge, ManifestError::TooLarge);
}

#[test]
fn reads_from_replicas_are_turned_off_by_a_word_that_yaml_keeps_as_text() {
    for (word, off) in [("Never", true), ("\"Off\"", true), ("PreferReplica", false)] {
        let spec =
            format!("spec:\n  version: 0.1.0\n  brokers:\n    readFromReplica: {{mode: {word}}}\n");
        let cluster = parse_manifest(&with(&spec)).unwrap();
        assert_eq!(cluster.spec.brokers.read_from_replica.mode.is_off(), off);
    }
}

#[test]
fn carriage_returns_end_lines() {
    let text = format!("# A comment.\n---\n{}", with("spec:\n  version: 0.1.0\n"));
    let read = |text: &str| parse_manifest(&text.replace('\n', "\r"));
    assert_eq!(read(&text), parse_manifest(&text));
    let misspelt = read(&format!("{text}  brokres: {{groups: 1}}\n")).unwrap_err();
    assert!(misspelt.to_string().starts_with("line 9: "), "{misspelt}");
}

#[test]
fn a_word_that_kubectl_sends_as_a_boolean_needs_quotes_to_be_text() {
    let brokers = |fields: &str| format!("spec:\n  version: 0.1.0\n  brokers: {{{fields}}}\n");
    for (text, word) in [
        (brokers("readFromReplica: {mode: Off}"), "Off"),
        (brokers("storage: {class: no}"), "no"),
        (format!("  labels: {{a: Y}}\n{}", brokers("")), "Y"),
        ("spec:\n  version: 1.10\n".to_owned(), "1.10"),
    ] {
        let said = error(&text);
        assert!(said.starts_with("line "), "{said}");
        assert!(
            said.ends_with(&format!("write \"{word}\" in quotes")),
            "{said}"
        );
    }
}

#[test]
fn booleans_and_numbers_have_the_values_that_kubectl_sends() {
    let spec = "spec:\n  version: 0.1.0\n  brokers:\n    groups: 010\n    \
                readFromReplica: {preferSameZone: yes}\n    config: {a: off, b: 'off', c: 010}\n";
    let brokers = parse_manifest(&with(spec)).unwrap().spec.brokers;
    assert_eq!(brokers.groups, 8);
    assert_eq!(brokers.read_from_replica.prefer_same_zone, Some(true));
    let values: Vec<_> = brokers.config.values().collect();
    assert_eq!(values, ["false", "off", "8"]);
}

#[test]
fn a_bare_number_is_asked_for_its_unit_and_a_year_for_days() {
    for (field, says) in [
        ("archive: {url: 's3://b', retention: 400}", "add a unit"),
        ("archive: {url: 's3://b', retention: 1y}", "365d"),
        ("brokers: {storage: {size: 20}}", "add a unit"),
        ("brokers: {replication: {maxLagTime: 2.5}}", "add a unit"),
    ] {
        let said = error(&format!("spec:\n  version: 0.1.0\n  {field}\n"));
        assert!(said.starts_with("line 7") && said.contains(says), "{said}");
    }
}

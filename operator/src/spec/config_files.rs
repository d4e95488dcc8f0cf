//! `spec.configFiles`: whole properties files, read into the manifest's `config` maps.
//!
//! **Invariant:** no file reaches a program as it is. Its keys are checked, classified and hashed as those of
//! `config` are, which win over them; only a problem says where a key came from.

use rmq_operator_api::{Field, Problem, Reason, RocketMQCluster, RocketMQClusterSpec};
use rmq_protocol::java_properties::{self, Property};
use std::borrow::Cow;

const BROKER: &str = "configFiles[broker.conf]";
const NAME_SERVER: &str = "configFiles[namesrv.conf]";

/// The manifest with the keys of its files in `config`; a file that cannot be read is [`validate`]'s to name.
#[must_use]
pub fn merged(cluster: &RocketMQCluster) -> Cow<'_, RocketMQCluster> {
    let mut merged = Cow::Borrowed(cluster);
    let (broker, name_server) = texts(&cluster.spec);
    for pair in last_first(broker) {
        let config = &mut merged.to_mut().spec.brokers.config;
        config.entry(pair.key).or_insert(pair.value);
    }
    for pair in last_first(name_server) {
        let config = &mut merged.to_mut().spec.name_server.config;
        config.entry(pair.key).or_insert(pair.value);
    }
    merged
}

/// Everything that is wrong with a [`merged`] manifest and its files.
#[must_use]
pub fn validate(cluster: &RocketMQCluster) -> Vec<Problem> {
    let mut problems = rmq_operator_api::validate(cluster);
    for problem in &mut problems {
        problem.field = origin(&cluster.spec, problem.field.clone());
    }
    let (broker, name_server) = texts(&cluster.spec);
    for (path, text) in [(BROKER, broker), (NAME_SERVER, name_server)] {
        if let Err(error) = java_properties::parse(text.as_bytes()) {
            let says = error.to_string();
            problems.push(Problem {
                field: Field::Spec(path.to_owned()),
                reason: Reason::Program { says },
            });
        }
    }
    problems
}

/// Where a field of a [`merged`] manifest was written: in a line of a file, or where it is.
#[must_use]
pub fn origin(spec: &RocketMQClusterSpec, field: Field) -> Field {
    let (broker, name_server) = texts(spec);
    let (key, config, path, text) = if let Field::BrokerConfigKey(key) = &field {
        (key, &spec.brokers.config, BROKER, broker)
    } else if let Field::NameServerConfigKey(key) = &field {
        (key, &spec.name_server.config, NAME_SERVER, name_server)
    } else {
        return field;
    };
    let found =
        last_first(text).find(|pair| pair.key == *key && config.get(key) == Some(&pair.value));
    found.map_or(field, |pair| {
        Field::Spec(format!("{path}, line {}, {}", pair.line, pair.key))
    })
}

fn texts(spec: &RocketMQClusterSpec) -> (&str, &str) {
    spec.config_files.as_ref().map_or(("", ""), |files| {
        (
            files.broker.as_deref().unwrap_or_default(),
            files.name_server.as_deref().unwrap_or_default(),
        )
    })
}

/// Of equal keys the last one counts, as in Java.
fn last_first(text: &str) -> impl Iterator<Item = Property> {
    let pairs = java_properties::parse(text.as_bytes()).unwrap_or_default();
    pairs.into_iter().rev().map(|pair| Property {
        value: pair.value.trim().to_owned(),
        ..pair
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest(spec: &str) -> RocketMQCluster {
        let text = format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: a}}\n\
             spec: {{version: 0.1.0, {spec}}}\n"
        );
        merged(&rmq_operator_api::parse_manifest(&text).unwrap()).into_owned()
    }

    #[test]
    fn the_last_line_of_a_key_counts_unless_config_has_the_key() {
        let cluster = manifest(
            r#"brokers: {config: {b: own}}, configFiles: {broker.conf: "a=1\n#c=1\nb=1\r\na = 2\t", namesrv.conf: "d: 4"}"#,
        );
        assert_eq!(validate(&cluster), []);
        let spec = cluster.spec;
        assert_eq!(java_properties::write(spec.brokers.config), "a=2\nb=own\n");
        assert_eq!(java_properties::write(spec.name_server.config), "d=4\n");
    }

    #[test]
    fn what_is_wrong_in_a_file_is_told_with_its_line() {
        let cluster = manifest(
            r#"configFiles: {broker.conf: "\nflushDiskType=SYNC_FLUSH", namesrv.conf: 'a=\u1'}"#,
        );
        let told: Vec<String> = validate(&cluster).iter().map(ToString::to_string).collect();
        assert_eq!(
            told,
            [
                "spec.configFiles[broker.conf], line 2, flushDiskType: is set by spec.brokers.flush; remove it here",
                r"spec.configFiles[namesrv.conf]: line 1: malformed \uxxxx escape",
            ]
        );
    }
}

//! The text of manifests for `rocketmq up`. Fields are written in YAML's flow style, without the outer braces.

use super::project_root;
use anyhow::Context as _;

/// A `RocketMQCluster` of this version. It has one NameServer unless the fields begin with `nameServer`.
pub fn cluster(name: &str, fields: &str) -> String {
    let version = env!("CARGO_PKG_VERSION");
    let name_server = if fields.starts_with("nameServer") {
        ""
    } else {
        "nameServer: {replicas: 1}, "
    };
    document(
        "RocketMQCluster",
        name,
        &format!("version: {version}, {name_server}{fields}"),
    )
}

/// A topic, a consumer group or a user, to append to the manifest of its cluster.
pub fn resource(cluster: &str, kind: &str, name: &str, fields: &str) -> String {
    let document = document(kind, name, &format!("cluster: {cluster}, {fields}"));
    format!("---\n{document}")
}

/// A file of `examples`.
pub fn example(file: &str) -> anyhow::Result<String> {
    let path = project_root().join("examples").join(file);
    std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
}

fn document(kind: &str, name: &str, fields: &str) -> String {
    format!(
        "apiVersion: rocketmq.rs/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{fields}}}\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_cluster_has_one_name_server_unless_it_asks_for_more_and_its_resources_name_it() {
        let text =
            cluster("shop", "proxy: {replicas: 1}") + &resource("shop", "Topic", "orders", "");
        let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
        assert_eq!(objects[0]["spec"]["nameServer"], json!({"replicas": 1}));
        assert_eq!(objects[1]["spec"], json!({"cluster": "shop"}));
        let two: Value =
            serde_saphyr::from_str(&cluster("shop", "nameServer: {replicas: 2}")).unwrap();
        assert_eq!(two["spec"]["nameServer"], json!({"replicas": 2}));
    }
}

//! What the charts have of the types of `operator/api`: the kinds, and the schema of the cluster
//! chart's values. Also writes and checks the reference pages of the kinds and of the charts' values.
//!
//! **Invariant:** the kinds and the schema are functions of the files in `crds/` alone, so that a
//! chart never knows another field than the API server.

mod crd_reference;
mod table;
mod values_reference;

use crate::generate::COMMAND as GENERATE;
use crate::workspace::{root, say};
use anyhow::Context as _;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const KINDS: &str = "crds";
const CHART_OF_KINDS: &str = "charts/operator-crds/files";
const SCHEMA: &str = "charts/cluster/values.schema.json";
const CRD_REFERENCE: &str = "docs/reference/crds.md";
const VALUES_REFERENCE: &str = "docs/reference/chart-values.md";

/// Writes the generated files.
pub(crate) fn run() -> anyhow::Result<bool> {
    let kinds = kinds()?;
    let folder = root().join(CHART_OF_KINDS);
    std::fs::create_dir_all(&folder).context(CHART_OF_KINDS)?;
    for name in names_in(&folder)? {
        if !kinds.contains_key(&name) {
            std::fs::remove_file(folder.join(&name)).context(name)?;
        }
    }
    for (name, text) in &kinds {
        std::fs::write(folder.join(name), text).with_context(|| name.clone())?;
    }
    let mut text = serde_json::to_string_pretty(&sorted(&values_schema(&kinds)?))?;
    text.push('\n');
    std::fs::write(root().join(SCHEMA), text).context(SCHEMA)?;
    for (path, text) in references(&kinds)? {
        std::fs::write(root().join(path), text).context(path)?;
    }
    say(&format!(
        "{CHART_OF_KINDS}: {} kinds; {SCHEMA}; {CRD_REFERENCE}; {VALUES_REFERENCE}",
        kinds.len()
    ));
    Ok(true)
}

/// The path and the text of each reference page.
fn references(kinds: &BTreeMap<String, String>) -> anyhow::Result<[(&'static str, String); 2]> {
    Ok([
        (CRD_REFERENCE, crd_reference::page(kinds)?),
        (VALUES_REFERENCE, values_reference::page()?),
    ])
}

/// The generated files that are not what [`run`] would write.
pub(crate) fn stale() -> anyhow::Result<Vec<PathBuf>> {
    let kinds = kinds()?;
    let folder = root().join(CHART_OF_KINDS);
    let mut found = Vec::new();
    let there = names_in(&folder)?;
    for name in there.iter().filter(|name| !kinds.contains_key(*name)) {
        found.push(Path::new(CHART_OF_KINDS).join(name));
    }
    for (name, text) in &kinds {
        let same = std::fs::read_to_string(folder.join(name)).is_ok_and(|there| there == *text);
        if !same {
            found.push(Path::new(CHART_OF_KINDS).join(name));
        }
    }
    // As values: the order of keys is no matter of this check.
    let committed = std::fs::read_to_string(root().join(SCHEMA)).unwrap_or_default();
    let committed: Value = serde_json::from_str(&committed).unwrap_or_default();
    if committed != values_schema(&kinds)? {
        found.push(PathBuf::from(SCHEMA));
    }
    for (path, text) in references(&kinds)? {
        if !std::fs::read_to_string(root().join(path)).is_ok_and(|there| there == text) {
            found.push(PathBuf::from(path));
        }
    }
    Ok(found)
}

/// The files of `crds/` by name.
fn kinds() -> anyhow::Result<BTreeMap<String, String>> {
    let folder = root().join(KINDS);
    let mut kinds = BTreeMap::new();
    for name in names_in(&folder)? {
        let text = std::fs::read_to_string(folder.join(&name)).with_context(|| name.clone())?;
        kinds.insert(name, text);
    }
    Ok(kinds)
}

fn names_in(folder: &Path) -> anyhow::Result<Vec<String>> {
    if !folder.exists() {
        return Ok(Vec::new());
    }
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let path = entry?.path();
        if path.extension().is_some_and(|end| end == "yaml") {
            let name = path.file_name().unwrap_or_default();
            names.push(name.to_string_lossy().into_owned());
        }
    }
    names.sort();
    Ok(names)
}

/// The schema of the cluster chart's values.
fn values_schema(kinds: &BTreeMap<String, String>) -> anyhow::Result<Value> {
    let named = |file: &str, own: &[&str]| -> anyhow::Result<Value> {
        let Some(text) = kinds.get(file) else {
            // A kind that is not there yet: no object of it may be asked for.
            return Ok(json!({ "type": "object", "maxProperties": 0 }));
        };
        let mut one = spec_schema(text).with_context(|| file.to_owned())?;
        leave_out(&mut one, own);
        one["type"] = json!(["object", "null"]);
        Ok(json!({ "type": "object", "additionalProperties": one }))
    };
    let cluster = kinds
        .get("rocketmqclusters.yaml")
        .context("crds/rocketmqclusters.yaml is missing: cargo run -- crd makes it")?;
    let words = json!({ "type": "object", "additionalProperties": { "type": "string" } });
    let word = json!({ "type": "string" });
    Ok(json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "$comment": format!("Generated by `{GENERATE}` from crds/"),
        "title": "Values of the chart rocketmq-cluster",
        "type": "object",
        "additionalProperties": false,
        "required": ["spec"],
        "properties": {
            "global": { "type": "object" },
            "name": { "type": "string", "maxLength": 40 },
            "labels": words,
            "annotations": words,
            "spec": spec_schema(cluster)?,
            "topics": named("topics.yaml", &["cluster", "clusterNamespace", "topic"])?,
            "consumerGroups": named("consumergroups.yaml", &["cluster", "clusterNamespace", "group"])?,
            "users": named("users.yaml", &["cluster", "clusterNamespace", "username"])?,
            "test": {
                "type": "object",
                "additionalProperties": false,
                "properties": { "image": {
                    "type": "object",
                    "additionalProperties": false,
                    "properties": {
                        "repository": { "type": "string", "minLength": 1 },
                        "tag": word,
                        "pullPolicy": { "enum": ["Always", "IfNotPresent", "Never"] },
                        "pullSecrets": { "type": "array", "items": word },
                    },
                } },
            },
        },
    }))
}

/// The schema of `spec` of the newest version in a definition.
fn spec_schema(definition: &str) -> anyhow::Result<Value> {
    let definition: Value = serde_saphyr::from_str(definition).context("no YAML")?;
    let versions = definition["spec"]["versions"].as_array();
    let newest = versions.and_then(|versions| versions.last());
    let newest = newest.context("a definition without versions")?;
    let spec = &newest["schema"]["openAPIV3Schema"]["properties"]["spec"];
    anyhow::ensure!(spec.is_object(), "a definition without a schema of spec");
    Ok(plain(spec))
}

/// Takes properties away that the chart fills in itself.
fn leave_out(schema: &mut Value, names: &[&str]) {
    if let Some(properties) = schema["properties"].as_object_mut() {
        properties.retain(|name, _| !names.contains(&name.as_str()));
    }
    if let Some(required) = schema["required"].as_array_mut() {
        required.retain(|name| !name.as_str().is_some_and(|name| names.contains(&name)));
    }
}

/// Kubernetes' structural schema as JSON Schema: fields that are not named are errors, and what only
/// an API server understands is left to it.
fn plain(schema: &Value) -> Value {
    let Some(fields) = schema.as_object() else {
        return schema.clone();
    };
    let set = |name: &str| fields.get(name) == Some(&Value::Bool(true));
    let mut out = Map::new();
    for (name, value) in fields {
        let value = match name.as_str() {
            "format" | "nullable" => continue,
            name if name.starts_with("x-kubernetes-") => continue,
            "properties" => each(value, plain),
            "items" | "not" => plain(value),
            "additionalProperties" if value.is_object() => plain(value),
            "allOf" | "anyOf" | "oneOf" => {
                let parts = value.as_array().map(Vec::as_slice).unwrap_or_default();
                Value::Array(parts.iter().map(plain).collect())
            }
            _ => value.clone(),
        };
        out.insert(name.clone(), value);
    }
    if set("x-kubernetes-int-or-string") {
        out.insert("type".to_owned(), json!(["integer", "string"]));
    }
    if out.get("maxProperties") == Some(&json!(0)) {
        // The way in which a CRD asks for any scalar.
        return json!({ "type": ["string", "number", "boolean"] });
    }
    let closed = out.contains_key("properties")
        && !out.contains_key("additionalProperties")
        && !set("x-kubernetes-preserve-unknown-fields");
    if closed {
        out.insert("additionalProperties".to_owned(), Value::Bool(false));
    }
    if set("nullable") {
        allow_null(&mut out);
    }
    Value::Object(out)
}

fn allow_null(schema: &mut Map<String, Value>) {
    match schema.get_mut("type") {
        Some(Value::Array(types)) => types.push(json!("null")),
        Some(kind) => *kind = json!([kind.clone(), "null"]),
        None => {}
    }
    if let Some(Value::Array(words)) = schema.get_mut("enum")
        && !words.contains(&Value::Null)
    {
        words.push(Value::Null);
    }
}

fn each(object: &Value, change: impl Fn(&Value) -> Value) -> Value {
    let fields = object.as_object().into_iter().flatten();
    Value::Object(
        fields
            .map(|(name, value)| (name.clone(), change(value)))
            .collect(),
    )
}

/// The same value with its keys in order, whatever order the map of this build keeps.
fn sorted(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let in_order: BTreeMap<_, _> = fields.iter().collect();
            let fields = in_order.into_iter();
            Value::Object(
                fields
                    .map(|(name, value)| (name.clone(), sorted(value)))
                    .collect(),
            )
        }
        Value::Array(items) => Value::Array(items.iter().map(sorted).collect()),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_committed_chart_files_and_reference_pages_are_up_to_date() {
        assert_eq!(stale().unwrap(), Vec::<PathBuf>::new(), "run `{GENERATE}`");
    }

    #[test]
    fn fields_that_are_not_named_are_errors_unless_the_kind_keeps_them() {
        let schema = plain(&json!({
            "type": "object",
            "properties": {
                "a": { "type": "object", "properties": {}, "x-kubernetes-preserve-unknown-fields": true },
                "b": { "type": "object", "additionalProperties": { "type": "string" } },
            },
            "x-kubernetes-validations": [{ "rule": "true" }],
        }));
        assert_eq!(schema["additionalProperties"], false);
        assert!(schema.get("x-kubernetes-validations").is_none());
        let a = &schema["properties"]["a"];
        assert!(a.get("additionalProperties").is_none(), "{a}");
        assert_eq!(
            schema["properties"]["b"]["additionalProperties"]["type"],
            "string"
        );
    }

    #[test]
    fn null_is_a_type_of_its_own_in_json_schema() {
        let schema =
            plain(&json!({ "type": "string", "enum": ["x"], "nullable": true, "format": "y" }));
        assert_eq!(
            schema,
            json!({ "type": ["string", "null"], "enum": ["x", null] })
        );
        let schema = plain(&json!({ "x-kubernetes-int-or-string": true }));
        assert_eq!(schema, json!({ "type": ["integer", "string"] }));
    }

    #[test]
    fn the_chart_fills_in_its_own_properties() {
        let mut schema = json!({
            "properties": { "cluster": {}, "type": {} }, "required": ["cluster", "type"]
        });
        leave_out(&mut schema, &["cluster"]);
        assert_eq!(
            schema,
            json!({ "properties": { "type": {} }, "required": ["type"] })
        );
    }
}

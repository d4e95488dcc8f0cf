//! Renders `docs/reference/chart-values.md` from each chart's `values.schema.json` and `values.yaml`.
//!
//! **Invariant:** every value that a schema allows is described by the comment directly above it, or
//! above one of its parents, in `values.yaml`. A value without such a comment is an error.

use super::GENERATE;
use super::table::{HEADER, Row, properties, type_name};
use crate::workspace::root;
use anyhow::Context as _;
use serde_json::Value;
use std::collections::BTreeMap;

const INTRODUCTION: &str = "\
# Helm chart values

Every value of the three charts, in the order in which you install them. Helm checks values against each chart's
schema and rejects unknown ones. [Custom resources](crds.md) lists the fields of the cluster chart's `spec`, `topics`,
`consumerGroups` and `users`.
";

const CHARTS: [&str; 3] = ["charts/operator-crds", "charts/operator", "charts/cluster"];

/// The page for the charts in the checkout.
pub(super) fn page() -> anyhow::Result<String> {
    let mut page =
        format!("<!-- Generated from the charts' values: {GENERATE} -->\n{INTRODUCTION}");
    for chart in CHARTS {
        page.push_str(&section(chart).context(chart)?);
    }
    Ok(page)
}

fn section(directory: &str) -> anyhow::Result<String> {
    let read = |file: &'static str| {
        std::fs::read_to_string(root().join(directory).join(file)).context(file)
    };
    let chart: Value = serde_saphyr::from_str(&read("Chart.yaml")?)?;
    let schema: Value = serde_json::from_str(&read("values.schema.json")?)?;
    Ok(format!(
        "\n## {}\n\n`{directory}`: {}.\n\n{HEADER}{}",
        chart["name"].as_str().unwrap_or_default(),
        chart["description"].as_str().unwrap_or_default(),
        rows(&schema, &read("values.yaml")?)?,
    ))
}

fn rows(schema: &Value, values: &str) -> anyhow::Result<String> {
    let defaults: Value = serde_saphyr::from_str(values)?;
    let comments = comments(values);
    let mut rows = String::new();
    let children = |prefix: &str, parent| {
        let fields = properties(parent).into_iter().rev();
        let paths = fields.map(|(name, field)| (format!("{prefix}{name}"), field));
        paths.collect::<Vec<_>>()
    };
    let mut pending = children("", schema);
    // Helm itself passes `global` to a subchart; no chart reads it.
    pending.retain(|(path, _)| path != "global");
    while let Some((path, field)) = pending.pop() {
        let target = field["$ref"].as_str().and_then(|to| to.strip_prefix('#'));
        let field = target.and_then(|to| schema.pointer(to)).unwrap_or(field);
        if let Some(description) = comments.get(&path) {
            let row = Row {
                path: &path,
                type_name: &type_name(field),
                default: defaults.pointer(&format!("/{}", path.replace('.', "/"))),
                required: false,
                schema: field,
                description,
            };
            rows.push_str(&row.render());
        } else {
            let fields = children(&format!("{path}."), field);
            anyhow::ensure!(
                !fields.is_empty(),
                "{path} has no description: add a comment above it in values.yaml"
            );
            pending.extend(fields);
        }
    }
    Ok(rows)
}

/// The comment directly above each key of a block-style YAML file, by the key's dotted path.
fn comments(values: &str) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    let mut comment = Vec::new();
    let mut keys: Vec<(usize, &str)> = Vec::new();
    for line in values.lines() {
        let content = line.trim_start();
        if let Some(text) = content.strip_prefix('#') {
            comment.push(text.trim());
            continue;
        }
        if let Some((key, _)) = content.split_once(':') {
            let indent = line.len() - content.len();
            keys.retain(|(outer, _)| *outer < indent);
            keys.push((indent, key));
            if !comment.is_empty() {
                let path: Vec<&str> = keys.iter().map(|(_, key)| *key).collect();
                found.insert(path.join("."), comment.join(" "));
            }
        }
        comment.clear();
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn schema() -> Value {
        json!({
            "properties": {
                "global": {},
                "labels": { "$ref": "#/$defs/words" },
                "log": { "properties": { "format": { "enum": ["json", "text"] } } },
            },
            "$defs": { "words": { "type": "object", "additionalProperties": { "type": "string" } } },
        })
    }

    #[test]
    fn a_row_combines_the_schema_with_the_default_and_the_comment() {
        let values = "log:\n  # Log\n  # format.\n  format: json\n\n# Labels.\nlabels: {}\n";
        assert_eq!(
            rows(&schema(), values).unwrap(),
            "| `labels` | map of string | `{}` |  | Labels. |\n\
             | `log.format` | string | `json` | `json`, `text` | Log format. |\n"
        );
    }

    #[test]
    fn a_value_without_a_comment_is_an_error() {
        let error = rows(&schema(), "# Labels.\nlabels: {}\nlog:\n  format: json\n").unwrap_err();
        assert!(error.to_string().contains("log.format has no description"));
    }
}

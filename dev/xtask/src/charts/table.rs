//! The Markdown table of the reference pages: one row for each field of a JSON or OpenAPI schema.
//!
//! **Invariant:** the output does not depend on the order in which a JSON map keeps its keys.

use super::sorted;
use serde_json::Value;
use std::collections::BTreeMap;

/// The header that goes above the output of [`Row::render`].
pub(super) const HEADER: &str =
    "| Name | Type | Default | Allowed values | Description |\n|---|---|---|---|---|\n";

/// One field or chart value.
pub(super) struct Row<'a> {
    pub(super) path: &'a str,
    pub(super) type_name: &'a str,
    pub(super) default: Option<&'a Value>,
    pub(super) required: bool,
    pub(super) schema: &'a Value,
    pub(super) description: &'a str,
}

impl Row<'_> {
    pub(super) fn render(&self) -> String {
        let default = match self.default {
            Some(value) => code(value),
            None if self.required => "required".to_owned(),
            None => String::new(),
        };
        let cells = [
            &format!("`{}`", self.path),
            self.type_name,
            &default,
            &constraints(self.schema).join("; "),
            self.description,
        ];
        let cells = cells.map(|cell| cell.replace('|', "\\|").replace('\n', " "));
        format!("| {} |\n", cells.join(" | "))
    }
}

/// The properties of an object schema, in alphabetical order.
pub(super) fn properties(schema: &Value) -> BTreeMap<&str, &Value> {
    let fields = schema["properties"].as_object().into_iter().flatten();
    fields.map(|(name, field)| (name.as_str(), field)).collect()
}

/// The type of a schema in words, such as `list of string`.
pub(super) fn type_name(schema: &Value) -> String {
    if schema["x-kubernetes-int-or-string"] == true {
        return "integer or string".to_owned();
    }
    match schema["type"].as_str() {
        Some("array") => format!("list of {}", type_name(&schema["items"])),
        Some("object") if schema["additionalProperties"].is_object() => {
            format!("map of {}", type_name(&schema["additionalProperties"]))
        }
        Some("string") if schema["format"] == "date-time" => "timestamp".to_owned(),
        Some(name) => name.to_owned(),
        None if schema["enum"].is_array() => "string".to_owned(),
        None if schema["maxProperties"] == 0 => "string, number or boolean".to_owned(),
        None => "object".to_owned(),
    }
}

/// The enum values, bounds and pattern of a schema, and those of its items.
fn constraints(schema: &Value) -> Vec<String> {
    let mut found = Vec::new();
    if let Some(values) = schema["enum"].as_array() {
        let values = values.iter().filter(|value| !value.is_null());
        found.push(values.map(code).collect::<Vec<_>>().join(", "));
    }
    for (min, max, unit) in [
        ("minimum", "maximum", ""),
        ("minLength", "maxLength", " characters"),
        ("minItems", "maxItems", " items"),
        ("minProperties", "maxProperties", " keys"),
    ] {
        found.extend(match (schema[min].as_f64(), schema[max].as_f64()) {
            (Some(min), Some(max)) => Some(format!("{min} to {max}{unit}")),
            (Some(1.0), None) if !unit.is_empty() => Some("not empty".to_owned()),
            (Some(min), None) => Some(format!("at least {min}{unit}")),
            (None, Some(1.0)) => Some("at most 1".to_owned()),
            (None, Some(max)) => Some(format!("at most {max}{unit}")),
            (None, None) => None,
        });
    }
    if let Some(pattern) = schema["pattern"].as_str() {
        found.push(format!("matches `{pattern}`"));
    }
    if let Some(items) = schema.get("items") {
        let each = constraints(items);
        if !each.is_empty() {
            found.push(format!("each: {}", each.join("; ")));
        }
    }
    found
}

fn code(value: &Value) -> String {
    match value.as_str() {
        Some(text) if !text.is_empty() => format!("`{text}`"),
        _ => format!("`{}`", sorted(value)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_row_shows_the_constraints_of_a_list_and_its_items_and_escapes_pipes() {
        let schema = json!({
            "type": "array", "maxItems": 7, "items": { "type": "string", "pattern": "^(a|b)$" },
        });
        let row = Row {
            path: "days",
            type_name: &type_name(&schema),
            default: None,
            required: true,
            schema: &schema,
            description: "Two\nlines.",
        };
        assert_eq!(
            row.render(),
            "| `days` | list of string | required | at most 7 items; each: matches `^(a\\|b)$` \
             | Two lines. |\n"
        );
    }
}

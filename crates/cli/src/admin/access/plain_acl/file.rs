//! The YAML form of `plain_acl.yml`.
//!
//! **Invariant:** an error gives a position and never the text there, which may be a secret.

use std::collections::BTreeMap;

use serde::{Deserialize, de::IgnoredAny};

/// Hand-edited files have keys without a list, and items without a value.
pub(super) type List<T> = Option<Vec<Option<T>>>;

pub(super) fn items<T>(list: Option<&Vec<Option<T>>>) -> impl Iterator<Item = &T> {
    list.into_iter().flatten().flatten()
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PlainFile {
    pub(super) global_white_remote_addresses: List<String>,
    pub(super) accounts: List<PlainAccount>,
    #[serde(flatten)]
    #[expect(
        clippy::zero_sized_map_values,
        reason = "serde flattens into maps only"
    )]
    pub(super) others: BTreeMap<String, IgnoredAny>,
}

/// Unknown keys are refused: skipping a misspelled `topicPerms` would drop its denials.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct PlainAccount {
    pub(super) access_key: Option<String>,
    pub(super) secret_key: Option<String>,
    pub(super) white_remote_address: Option<String>,
    /// Text, because Java also accepts a quoted boolean.
    pub(super) admin: Option<String>,
    pub(super) default_topic_perm: Option<String>,
    pub(super) default_group_perm: Option<String>,
    pub(super) topic_perms: List<String>,
    pub(super) group_perms: List<String>,
}

pub(super) fn parse(text: &str) -> anyhow::Result<PlainFile> {
    let options = serde_saphyr::options! { with_snippet: false };
    let file: Option<PlainFile> = serde_saphyr::from_str_with_options(text, options)
        .map_err(|error| describe(&error, text))?;
    Ok(file.unwrap_or_default())
}

/// What each key takes.
const VALUES: [(&str, &str); 10] = [
    ("globalWhiteRemoteAddresses", "a list of addresses"),
    (
        "accounts",
        "a list of accounts, each of which starts with `- accessKey:`",
    ),
    ("accessKey", "one value"),
    ("secretKey", "one value; quote it if it starts with [ or {"),
    ("whiteRemoteAddress", "one value, not a list"),
    ("admin", "true or false"),
    ("defaultTopicPerm", "one of PUB, SUB, PUB|SUB and DENY"),
    ("defaultGroupPerm", "one of PUB, SUB, PUB|SUB and DENY"),
    ("topicPerms", "a list of NAME=PERMISSION"),
    ("groupPerms", "a list of NAME=PERMISSION"),
];

/// The last known key in front of a position, with what it takes. The parser reports no path.
fn key_before(text: &str, line: u64, column: u64) -> Option<(&'static str, &'static str)> {
    let lines = (1..=line).zip(text.lines());
    let cut = |(number, text): (u64, &str)| {
        let length = if number == line {
            column as usize
        } else {
            usize::MAX
        };
        let text: String = text.chars().take(length).collect();
        let text = text.replace(['"', '\''], "").replace(" :", ":");
        text.split(" #")
            .next()
            .filter(|it| !it.starts_with('#'))
            .unwrap_or_default()
            .to_owned()
    };
    let before = lines.map(cut).collect::<Vec<_>>().join("\n");
    let found = VALUES
        .into_iter()
        .filter_map(|known| Some((before.rfind(&format!("{}:", known.0))?, known)));
    found.max().map(|(_, known)| known)
}

fn describe(error: &serde_saphyr::Error, text: &str) -> anyhow::Error {
    use serde_saphyr::Error;
    let (line, column) = error
        .location()
        .map_or((1, 1), |at| (at.line(), at.column()));
    if matches!(
        error.without_snippet(),
        Error::Unexpected { .. } | Error::SerdeInvalidType { .. }
    ) && let Some((key, value)) = key_before(text, line, column)
    {
        return anyhow::anyhow!("line {line}, column {column}: {key} must be {value}");
    }
    let problem = match error.without_snippet() {
        Error::DuplicateMappingKey { .. } => {
            "this key appears twice; keep one, or start the next account with `- `"
        }
        Error::SerdeUnknownField { .. } => {
            "unknown key; an account has accessKey, secretKey, whiteRemoteAddress, admin, \
             defaultTopicPerm, defaultGroupPerm, topicPerms and groupPerms"
        }
        Error::Budget { .. } => "the file has too many or too deeply nested values; split it",
        _ => {
            "expected one YAML document with a list of `accounts`; indent with spaces, put a space \
             after each colon, and quote values that start with * or %"
        }
    };
    anyhow::anyhow!("line {line}, column {column}: {problem}")
}

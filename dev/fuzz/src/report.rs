//! The target for what `kubectl rmq report` hides in objects and logs.
//!
//! **Invariant:** whatever surrounds a secret, it does not come out.

// The command line is not a library.
#[path = "../../../crates/cli/src/kubectl/report/redact.rs"]
mod redact;

use serde_json::{Value, json};

/// Only the secret has this character, so any part of it that comes out is noticed.
const MARK: char = '§';
const SECRET: &str = "§§\"§§";

pub(crate) const SEEDS: &[&[u8]] = &[
    br#"{"annotations":{"rocketmq.rs/restart":"monday"},"config":{"a":96,"b":"some \"free\" text"}}"#,
    br#"[{"exitCode":1,"message":"last words"},{"url":"az://a?sig=b","managedFields":[]}]"#,
    "İ {\\\"secretKey\\\" : 1}\u{2003}\r\nGET https://me:pw@store.invalid failed\ntoken".as_bytes(),
    b"Password",
];

pub(crate) fn redaction(data: &[u8]) {
    let input = String::from_utf8_lossy(data).replace(MARK, "");
    let lines = |text: &str| text.matches('\n').count();
    assert_eq!(lines(&redact::text(&input, &[])), lines(&input));

    let other = serde_json::from_str::<Value>(&input).ok();
    let other = other.filter(|it| !it.to_string().contains(MARK));
    // Free text of the manifest is hidden wherever it is quoted, and may overlap with a secret or its name.
    let mut object = json!([other, {"args": [other, input, format!("{input}{SECRET}")]}]);
    let mut hidden = Vec::new();
    redact::object(&mut object, false, &mut hidden);
    assert!(!object.to_string().contains(MARK), "{object}");

    let file = format!("{SECRET}{input}");
    let (mut quoting, mut quoted) = (json!({"config": file, "status": file}), Vec::new());
    redact::object(&mut quoting, false, &mut quoted);
    let clean = redact::without(&quoting.to_string(), &quoted, Vec::new());
    assert!(!clean.contains(MARK), "{clean}");

    let (before, after) = input.split_at(input.floor_char_boundary(input.len() / 2));
    for secret in [
        format!("Password={MARK}"),
        format!("\"secretKey\": \"{MARK}\""),
        format!("https://me:{MARK}@store.invalid"),
        format!("{input}{SECRET}"),
        json!(format!("{input}{SECRET}")).to_string(),
    ] {
        let clean = redact::text(&format!("{before}{secret}{after}"), &hidden);
        assert!(!clean.contains(MARK), "{clean}");
    }
}

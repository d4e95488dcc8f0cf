//! The target for the conditions on a JSON body.
//!
//! An input is an expression, a NUL byte and a body.

use rmq_admin::FieldFilter;

pub(crate) const FIELDS: &[&[u8]] = &[
    b"a.b[*] >= 1.5 AND 'c d' = 'it''s'\x00{\"a\": {\"b\": [1, \"2\"]}, \"c d\": \"it's\"}",
    b"$[0].a != null\x00[{\"a\": true}]",
];

pub(crate) fn fields(data: &[u8]) {
    let mut parts = data.splitn(2, |byte| *byte == 0);
    let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let body = parts.next().unwrap_or_default();
    if let Ok(filter) = text.parse::<FieldFilter>() {
        let is_selected = filter.matches(body);
        if let Ok(twice) = format!("{text} AND {text}").parse::<FieldFilter>() {
            assert_eq!(twice.matches(body), is_selected);
        }
    }
}

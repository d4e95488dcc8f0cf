//! Conditions on the fields of a JSON body, such as `customer.id = 7 AND items[*].price > 100`.
//!
//! **Invariant:** an expression is bounded when it is parsed. A body is read once for each step of a path and no tree is
//! built of it, so the memory does not grow with the body. A body that is not JSON meets no condition.

use std::{cmp::Ordering, str::FromStr};

use serde::de::IgnoredAny;

use crate::decimal::Decimal;

const BYTES_MAX: usize = 4096;
const CONDITIONS_MAX: usize = 8;
const STEPS_MAX: usize = 32;

/// A symbol comes before those that are its prefixes.
const OPERATORS: [(&str, Operator); 8] = [
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("<>", Operator::NotEqual),
    ("<=", Operator::Order(Ordering::is_le)),
    (">=", Operator::Order(Ordering::is_ge)),
    ("<", Operator::Order(Ordering::is_lt)),
    (">", Operator::Order(Ordering::is_gt)),
    ("=", Operator::Equal),
];

/// Selects the JSON bodies that meet all of its conditions.
#[derive(Clone, Debug)]
pub struct FieldFilter(Vec<Condition>);

/// Why a text is not a [`FieldFilter`].
#[derive(Debug, thiserror::Error)]
#[error(
    "{problem} at character {position}; write conditions such as customer.id = 7 AND items[*].price > 100"
)]
pub struct FieldError {
    problem: &'static str,
    /// Counted from 1.
    position: usize,
}

#[derive(Clone, Debug)]
struct Condition {
    path: Vec<Step>,
    /// Without one, the field only has to exist.
    test: Option<(Operator, Literal)>,
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    Member(String),
    Index(usize),
    AnyIndex,
}

#[derive(Clone, Copy, Debug)]
enum Operator {
    Equal,
    NotEqual,
    Order(fn(Ordering) -> bool),
}

#[derive(Clone, Debug)]
struct Literal {
    text: String,
    is_quoted: bool,
    /// Its value, if it is a number without quotes.
    number: Option<Decimal>,
}

impl FieldFilter {
    /// Whether a body is selected.
    #[must_use]
    pub fn matches(&self, body: &[u8]) -> bool {
        let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        let is_met = |it: &Condition| it.is_met(&it.path, body.trim_ascii());
        self.0.iter().all(is_met) && serde_json::from_slice::<IgnoredAny>(body).is_ok()
    }
}

impl FromStr for FieldFilter {
    type Err = FieldError;

    fn from_str(text: &str) -> Result<Self, FieldError> {
        let mut parser = Parser(text);
        parser.conditions().map(Self).map_err(|problem| FieldError {
            problem,
            position: text[..text.len() - parser.0.len()].chars().count() + 1,
        })
    }
}

/// The text that is left.
struct Parser<'a>(&'a str);

type Parsed<T> = Result<T, &'static str>;

impl<'a> Parser<'a> {
    fn conditions(&mut self) -> Parsed<Vec<Condition>> {
        if self.0.len() > BYTES_MAX {
            return Err("more than 4096 bytes");
        }
        let mut conditions = Vec::new();
        while conditions.len() < CONDITIONS_MAX {
            self.skip_blanks();
            let path = self.path()?;
            self.skip_blanks();
            let operator = OPERATORS.iter().find(|(symbol, _)| self.eat(symbol));
            let test = match operator {
                Some((_, operator)) => Some((*operator, self.literal()?)),
                None => None,
            };
            conditions.push(Condition { path, test });
            self.skip_blanks();
            if self.0.is_empty() {
                return Ok(conditions);
            }
            let before = self.0;
            if !self.take(char::is_alphanumeric).eq_ignore_ascii_case("and") {
                self.0 = before;
                return Err("expected a comparison, AND or the end");
            }
        }
        Err("more than 8 conditions")
    }

    fn path(&mut self) -> Parsed<Vec<Step>> {
        // JSONPath and jq begin at the root in these ways.
        let _ = self.eat("$.") || self.eat(".") || (self.0.starts_with("$[") && self.eat("$"));
        let mut path = Vec::new();
        while path.len() <= STEPS_MAX {
            if self.eat("[") {
                let step = if self.eat("*") {
                    Ok(Step::AnyIndex)
                } else {
                    self.take(|c| c.is_ascii_digit()).parse().map(Step::Index)
                };
                let step = step.ok().filter(|_| self.eat("]"));
                path.push(step.ok_or("expected [NUMBER] or [*]")?);
            } else if path.is_empty() || self.eat(".") {
                let name = self.quoted()?.or_else(|| {
                    let name = self.take(|c| c.is_alphanumeric() || "_-$@".contains(c));
                    (!name.is_empty()).then(|| name.to_owned())
                });
                path.push(Step::Member(name.ok_or("expected the name of a field")?));
            } else {
                return Ok(path);
            }
        }
        Err("a path of more than 32 steps")
    }

    fn literal(&mut self) -> Parsed<Literal> {
        self.skip_blanks();
        if let Some(text) = self.quoted()? {
            return Ok(Literal {
                text,
                is_quoted: true,
                number: None,
            });
        }
        let word = self.take(|c| !c.is_whitespace() && !"=<>[{".contains(c));
        if word.is_empty() {
            return Err("expected a number, a word or a text in quotes");
        }
        Ok(Literal {
            text: word.to_owned(),
            is_quoted: false,
            number: Decimal::parse(word),
        })
    }

    /// A text in single or double quotes, in which its own quote is doubled.
    fn quoted(&mut self) -> Parsed<Option<String>> {
        let Some(quote) = ["'", "\""].into_iter().find(|quote| self.eat(quote)) else {
            return Ok(None);
        };
        let mut text = String::new();
        loop {
            let (part, rest) = self.0.split_once(quote).ok_or("a quote is not closed")?;
            text.push_str(part);
            self.0 = rest;
            if !self.eat(quote) {
                return Ok(Some(text));
            }
            text.push_str(quote);
        }
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let rest = self.0.strip_prefix(prefix);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn take(&mut self, belongs: impl Fn(char) -> bool) -> &'a str {
        let end = self.0.find(|c| !belongs(c)).unwrap_or(self.0.len());
        let (taken, rest) = self.0.split_at(end);
        self.0 = rest;
        taken
    }

    fn skip_blanks(&mut self) {
        self.0 = self.0.trim_start();
    }
}

impl Literal {
    /// Orders a JSON value against it; `None` if they are of different kinds.
    fn compare(&self, json: &[u8]) -> Option<Ordering> {
        let string = string_of(json);
        let text = string.as_deref().or_else(|| str::from_utf8(json).ok())?;
        match &self.number {
            // Producers often write IDs and amounts as strings, so a number is compared with those too.
            Some(own) => Some(Decimal::parse(text)?.compare(own)),
            None if string.is_some() => Some(text.cmp(&self.text)),
            None => (!self.is_quoted && text == self.text).then_some(Ordering::Equal),
        }
    }
}

impl Condition {
    /// Whether the rest of the path leads from a JSON value to one that passes the test.
    fn is_met(&self, path: &[Step], json: &[u8]) -> bool {
        let Some((step, rest)) = path.split_first() else {
            return self.test.as_ref().is_none_or(|(operator, literal)| {
                let order = literal.compare(json);
                match operator {
                    Operator::Equal => order == Some(Ordering::Equal),
                    Operator::NotEqual => order != Some(Ordering::Equal),
                    Operator::Order(holds) => order.is_some_and(holds),
                }
            });
        };
        let (mut parts, leads_on) = (parts_of(json), |part| self.is_met(rest, part));
        match (step, json.first()) {
            (Step::AnyIndex, Some(b'[')) => parts.any(leads_on),
            (Step::Index(index), Some(b'[')) => parts.nth(*index).is_some_and(leads_on),
            (Step::Member(wanted), Some(b'{')) => std::iter::from_fn(|| {
                parts.next().zip(parts.next())
            })
            .any(|(name, value)| string_of(name).as_ref() == Some(wanted) && leads_on(value)),
            _ => false,
        }
    }
}

fn string_of(json: &[u8]) -> Option<String> {
    serde_json::from_slice(json).ok()
}

/// The items of a list, or the names and values of an object. They stay text, since `serde_json` rounds long numbers.
fn parts_of(mut json: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        // A bracket, a comma or a colon comes before each.
        let rest = json.trim_ascii_start().get(1..)?.trim_ascii_start();
        let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (part, left) = rest.split_at_checked(values.byte_offset())?;
        json = left;
        Some(part)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = r#"{"id": 9007199254740993, "state": "paid", "total": 99.5, "gift": false,
        "note": null, "customer": {"id": "7", "名字": "O'Neil", "a.b": 1}, "at": "2026-01-31",
        "items": [{"price": 5, "tags": []}, {"price": 120, "tags": ["red"]}]}"#;

    fn selects(expression: &str, body: &str) -> bool {
        let filter: FieldFilter = expression.parse().unwrap();
        filter.matches(body.as_bytes())
    }

    #[test]
    fn a_condition_follows_its_path_and_compares_by_the_kind_of_the_value() {
        for expression in [
            "state=paid",
            "$.state == \"paid\" and total < 100 AND total >= 99.5",
            "id = 9007199254740993",
            "customer.id = 7 AND customer.id < 10 AND customer.id = '7'",
            "customer.名字 = 'O''Neil' AND customer.'a.b' = 1.0",
            "items[*].price > 100 AND items[0].price = 5 AND items[*].tags[*] = red",
            "gift = false AND note = null AND state != null AND items != 1",
            "at >= 2026-01-01",
            ".customer AND note",
        ] {
            assert!(selects(expression, ORDER), "{expression}");
        }
        for expression in [
            "state = Paid",
            "state = paid AND total > 100",
            "id = 9007199254740992",
            "total = '99.5'",
            "state > 1",
            "items[0].price > 100",
            "items[2]",
            "items.price",
            "missing != 1",
            "state.inner",
            "price = 5",
        ] {
            assert!(!selects(expression, ORDER), "{expression}");
        }
    }

    #[test]
    fn only_a_body_that_is_json_from_end_to_end_is_selected() {
        assert!(selects("$[1].a = 1", "\u{feff}[0, {\"a\": 1}]\n"));
        for body in ["", "a=1", r#"{"a": 1"#, r#"{"a": 1} x"#] {
            assert!(!selects("a = 1", body), "{body}");
        }
        let deep = format!(
            "{{\"b\": {}{}, \"a\": 1}}",
            "[".repeat(100_000),
            "]".repeat(100_000)
        );
        assert!(selects("a = 1", &deep) && !selects("b[*][*] = 1", &deep));
    }

    #[test]
    fn a_wrong_expression_is_refused_with_its_position() {
        for (expression, says) in [
            ("", "expected the name of a field at character 1"),
            ("名 = ", "in quotes at character 5"),
            ("a = 1 OR b = 2", "AND or the end at character 7"),
            ("a = 1 AND", "the name of a field"),
            ("a[x]", "[NUMBER] or [*]"),
            ("a = 'b", "not closed"),
            ("a = [1]", "in quotes"),
            (&["a"; 9].join(" AND "), "8 conditions"),
            (&["a"; 33].join("."), "32 steps"),
            (&"a".repeat(5000), "4096 bytes"),
        ] {
            let error = expression.parse::<FieldFilter>().unwrap_err().to_string();
            assert!(error.contains(says), "{expression}: {error}");
        }
    }

    #[test]
    fn a_number_of_any_length_selects_only_itself() {
        for stem in [
            "202612292200140000000000000",
            "0.1000000000000000000",
            &"9".repeat(400),
        ] {
            for quote in ["", "\""] {
                let body = |last| format!("{{\"no\": {quote}{stem}{last}{quote}}}");
                let selected = |operator| {
                    [2, 3, 4].map(|last| selects(&format!("no {operator} {stem}3"), &body(last)))
                };
                assert_eq!(selected("="), [false, true, false], "{stem}");
                assert_eq!(selected(">"), [false, false, true], "{stem}");
            }
        }
    }
}

//! Tag expressions: `A || B`, read as Java's `FilterAPI` reads them.

use rmq_types::java_hash;

/// Longest expression: every request that waits keeps its own.
const BYTES_MAX: usize = 32 * 1024;
/// Most tags of an expression.
const TAGS_MAX: usize = 1024;

/// Which messages a reader wants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TagFilter {
    /// Every message.
    All,
    /// Messages with one of these tags: the hash as it stands in the queue, and the text.
    Tags(Vec<(i64, Box<str>)>),
}

/// Not a tag expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TagExpressionError {
    /// Bars alone.
    #[error(
        "the consumer's subscription cannot be parsed: the expression has no tag between the || \
         separators"
    )]
    NoTag,
    /// More than is kept for a reader.
    #[error("the consumer's subscription has more than {BYTES_MAX} bytes or {TAGS_MAX} tags")]
    TooLong,
}

impl TagFilter {
    /// Reads an expression; blank and `*` mean all, empty parts are left out.
    pub(crate) fn parse(expression: &str) -> Result<Self, TagExpressionError> {
        if expression.len() > BYTES_MAX {
            return Err(TagExpressionError::TooLong);
        }
        let expression = expression.trim();
        if expression.is_empty() || expression == "*" {
            return Ok(Self::All);
        }
        let tags: Vec<_> = expression
            .split("||")
            .map(str::trim)
            .filter(|tag| !tag.is_empty())
            .map(|tag| (i64::from(java_hash(tag)), tag.into()))
            .collect();
        if tags.is_empty() {
            Err(TagExpressionError::NoTag)
        } else if tags.len() > TAGS_MAX {
            Err(TagExpressionError::TooLong)
        } else {
            Ok(Self::Tags(tags))
        }
    }

    /// First check, by the hash in the queue.
    #[must_use]
    pub(crate) fn admits_code(&self, tags_code: i64) -> bool {
        match self {
            Self::All => true,
            Self::Tags(tags) => tags.iter().any(|(code, _)| *code == tags_code),
        }
    }

    /// Second check, by the text: two tags may have one hash.
    #[must_use]
    pub(crate) fn admits_tag(&self, tag: Option<&str>) -> bool {
        match self {
            Self::All => true,
            Self::Tags(tags) => tag.is_some_and(|tag| tags.iter().any(|(_, text)| **text == *tag)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(expression: &str) -> Vec<String> {
        match TagFilter::parse(expression).unwrap() {
            TagFilter::All => vec!["*".to_owned()],
            TagFilter::Tags(tags) => tags.into_iter().map(|(_, text)| text.into()).collect(),
        }
    }

    #[test]
    fn expressions_are_trimmed_and_empty_parts_left_out() {
        assert_eq!(tags("A||B"), ["A", "B"]);
        assert_eq!(tags(" A || B "), ["A", "B"]);
        assert_eq!(tags("A||"), ["A"]);
        for all in ["", " ", "*"] {
            assert_eq!(tags(all), ["*"]);
        }
        assert!(TagFilter::parse("||").is_err());
    }

    #[test]
    fn tags_with_one_hash_are_told_apart_by_their_text() {
        let filter = TagFilter::parse("Aa").unwrap();
        assert!(filter.admits_code(i64::from(java_hash("BB"))));
        assert!(!filter.admits_tag(Some("BB")));
        assert!(filter.admits_tag(Some("Aa")));
        assert!(!filter.admits_tag(None));
    }

    #[test]
    fn an_expression_of_too_many_bytes_or_tags_is_refused() {
        for (part, most) in [("a", BYTES_MAX), ("a||", TAGS_MAX)] {
            assert!(TagFilter::parse(&part.repeat(most)).is_ok());
            let beyond = TagFilter::parse(&part.repeat(most + 1));
            assert_eq!(beyond, Err(TagExpressionError::TooLong));
        }
    }
}

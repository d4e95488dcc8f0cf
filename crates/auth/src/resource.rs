//! What a request touches, and the patterns with which policies name it.

use std::fmt;

use rmq_types::system::{DLQ_PREFIX, RETRY_PREFIX};

pub(crate) const NAME_BYTES_MAX: usize = 255;

/// Something that needs a permission. Names include their namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    Cluster(&'a str),
    Topic(&'a str),
    Group(&'a str),
    /// A dead-letter topic, with its prefix. Its group guards it, unless an entry names it.
    DeadLetters(&'a str),
}

impl<'a> Resource<'a> {
    /// The resource that guards a topic. Retry topics belong to their group.
    #[inline]
    pub fn topic(name: &'a str) -> Self {
        if let Some(rest) = name.strip_prefix(RETRY_PREFIX) {
            return Self::Group(rest.split_once('+').map_or(rest, |(group, _)| group));
        }
        if name.starts_with(DLQ_PREFIX) {
            return Self::DeadLetters(name);
        }
        Self::Topic(name)
    }

    pub(crate) const fn parts(self) -> (Kind, &'a str) {
        match self {
            Self::Cluster(name) => (Kind::Cluster, name),
            Self::Topic(name) | Self::DeadLetters(name) => (Kind::Topic, name),
            Self::Group(name) => (Kind::Group, name),
        }
    }
}

impl fmt::Display for Resource<'_> {
    /// The name comes from a request and may be invalid, so it is shortened and escaped.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name) = self.parts();
        write!(f, "{}:{}", kind.name(), shortened(name).escape_debug())
    }
}

pub(crate) fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(NAME_BYTES_MAX)]
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Cluster,
    Topic,
    Group,
}

impl Kind {
    pub(crate) const ALL: [Self; 3] = [Self::Cluster, Self::Topic, Self::Group];

    const fn name(self) -> &'static str {
        match self {
            Self::Cluster => "Cluster",
            Self::Topic => "Topic",
            Self::Group => "Group",
        }
    }
}

/// The resources that a policy entry covers. `Topic:*` is the empty prefix.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pattern {
    Literal(Kind, Box<str>),
    Prefix(Kind, Box<str>),
    Everything,
}

impl Pattern {
    /// The name or prefix, if this is a pattern of topics.
    pub(crate) fn topic_stem(&self) -> Option<&str> {
        match self {
            Self::Literal(Kind::Topic, stem) | Self::Prefix(Kind::Topic, stem) => Some(stem),
            _ => None,
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        if text == "*" {
            return Some(Self::Everything);
        }
        let (kind, name) = text.split_once(':')?;
        let kind = Kind::ALL
            .into_iter()
            .find(|one| one.name().eq_ignore_ascii_case(kind))?;
        let prefix = name.strip_suffix('*');
        let stem = prefix.unwrap_or(name);
        let is_name = stem
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b'*');
        if name.is_empty() || stem.len() > NAME_BYTES_MAX || !is_name {
            return None;
        }
        Some(match prefix {
            Some(prefix) => Self::Prefix(kind, prefix.into()),
            None => Self::Literal(kind, name.into()),
        })
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Literal(kind, name) => write!(f, "{}:{name}", kind.name()),
            Self::Prefix(kind, prefix) => write!(f, "{}:{prefix}*", kind.name()),
            Self::Everything => f.write_str("*"),
        }
    }
}

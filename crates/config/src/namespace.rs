//! The value of `namespaceMode`, a key of the broker, the NameServer and the proxy.

/// What the namespace of a 5.x client does to the names in its requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NamespaceMode {
    /// `T` means `namespace%T` if that topic exists, and otherwise `T`.
    #[default]
    Auto,
    /// Nothing, as in Java.
    Ignore,
    /// `T` always means `namespace%T`.
    Prefix,
}

crate::choice!(NamespaceMode => NamespaceMode {
    NamespaceMode::Auto => "AUTO",
    NamespaceMode::Ignore => "IGNORE",
    NamespaceMode::Prefix => "PREFIX"
});

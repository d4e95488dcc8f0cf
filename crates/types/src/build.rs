//! The version of this binary, and the commit that it was built from.
//!
//! **Invariant:** no library is compiled with the commit. The binary sets it when it starts, so a new commit
//! rebuilds nothing else.

use std::sync::OnceLock;

/// The version of this binary. It is not the RocketMQ version that servers advertise to clients.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

static COMMIT: OnceLock<&'static str> = OnceLock::new();

/// Sets what [`commit`] returns. Only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// The hash of the commit, if the build named it. `-dirty` follows if the sources had uncommitted changes.
#[must_use]
pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied()
}

/// A version for people to read: `1.2.3`, or `1.2.3 (0123abcd)` with the beginning of the commit's hash.
#[must_use]
pub fn describe(version: &str, commit: Option<&str>) -> String {
    let Some(commit) = commit else {
        return version.to_owned();
    };
    let (hash, suffix) = commit.split_at(commit.find('-').unwrap_or(commit.len()));
    format!("{version} ({hash:.8}{suffix})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_shortens_the_hash_and_keeps_its_suffix() {
        let of = |commit| describe("1.2.3", commit);
        assert_eq!(of(None), "1.2.3");
        assert_eq!(of(Some("0123456789abcdef")), "1.2.3 (01234567)");
        assert_eq!(of(Some("0123456789-dirty")), "1.2.3 (01234567-dirty)");
        assert_eq!(of(Some("abc")), "1.2.3 (abc)");
    }
}

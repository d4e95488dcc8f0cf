//! The oldest version that the operator runs.
//!
//! **Invariant:** only major and minor numbers count, and a text that is not a version is never too old.

use super::{is_downgrade, is_version};
use crate::cluster::RocketMQClusterSpec;
use crate::problem::{Field, Problem, Reason};

/// The last release. The servers of this version run beside none that is older.
pub const OLDEST_VERSION: &str = "0.5.0";

/// Whether `version` is older than [`OLDEST_VERSION`].
#[must_use]
pub fn is_too_old(version: &str) -> bool {
    is_downgrade(OLDEST_VERSION, version)
}

/// The tag of an image reference, if it is a version such as `1.2.3` or `v1.2.3`.
#[must_use]
pub fn image_version(image: &str) -> Option<&str> {
    let (named, _digest) = image.split_once('@').unwrap_or((image, ""));
    let (_, tag) = named.rsplit_once(':')?;
    let version = tag.strip_prefix('v').unwrap_or(tag);
    is_version(version).then_some(version)
}

/// The field of `spec` that asks for a version which is too old. It is not part of [`crate::validate`], because
/// `rocketmq up` runs its own binary whatever the manifest asks for.
#[must_use]
pub fn too_old_problem(spec: &RocketMQClusterSpec) -> Option<Problem> {
    let image = spec.image_reference("");
    let (field, version, remedy) = if is_too_old(&spec.version) {
        (
            Field::Version,
            spec.version.as_str(),
            "set that version or a newer one",
        )
    } else {
        (
            Field::Spec("image".to_owned()),
            image_version(&image).filter(|version| is_too_old(version))?,
            "name a newer image, or use its digest if the tag is not its version",
        )
    };
    let says = format!(
        "{version} is older than {OLDEST_VERSION}, the oldest version that the operator runs: {remedy}"
    );
    let reason = Reason::Program { says };
    Some(Problem { field, reason })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_too_old_by_its_major_and_minor_numbers() {
        for version in ["0.4.99", "0.0.1", "0.4.0-rc.1"] {
            assert!(is_too_old(version), "{version}");
        }
        for version in ["0.5.0", "0.5.0-rc.1", "0.10.0", "1.0.0", "latest", ""] {
            assert!(!is_too_old(version), "{version}");
        }
    }

    #[test]
    fn only_a_tag_of_three_numbers_is_the_version_of_an_image() {
        for (image, version) in [
            ("rocketmq:0.4.0", Some("0.4.0")),
            ("registry:5000/mq:v0.4.0-arm64", Some("0.4.0-arm64")),
            ("rocketmq:0.4.0@sha256:ab", Some("0.4.0")),
            ("rocketmq@sha256:ab", None),
            ("registry:5000/mq", None),
            ("rocketmq:0.4", None),
            ("rocketmq", None),
        ] {
            assert_eq!(image_version(image), version, "{image}");
        }
    }
}

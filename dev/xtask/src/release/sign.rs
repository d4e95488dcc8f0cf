//! Signatures and attestations, by way of cosign 3.
//!
//! **Invariant:** only digests are signed, never tags, and nothing goes to a transparency log.

use crate::workspace::output;
use anyhow::Context as _;
use std::path::Path;

/// Without these options, cosign asks Sigstore's public services and records the signature there.
const PRIVATE: [&str; 3] = ["--yes", "--use-signing-config=false", "--tlog-upload=false"];

/// A key as cosign names it: a file, `env://VARIABLE` or the address of a key service.
#[derive(Debug)]
pub(super) struct Key(String);

impl Key {
    pub(super) fn parse(text: &str) -> anyhow::Result<Self> {
        // With an empty one, cosign would sign through Sigstore's public services.
        anyhow::ensure!(
            !text.is_empty(),
            "--key is empty: name a file, env://VARIABLE or a key service"
        );
        if !Path::new(text).exists() {
            return Ok(Self(text.to_owned()));
        }
        // cosign runs in the workspace's root, not in the caller's folder.
        Ok(Self(std::path::absolute(text)?.display().to_string()))
    }

    /// Writes the signature beside the file.
    pub(super) fn sign_file(&self, file: &str) -> anyhow::Result<()> {
        let bundle = format!("{file}.sigstore.json");
        self.cosign("sign-blob", &["--bundle", &bundle, file])
            .context("signing needs cosign 3, the key, and its password in COSIGN_PASSWORD")
    }

    /// Signs a chart, or an image and that of each processor in it. Kyverno finds no bundle in a registry without the
    /// referrers API, such as GitHub's, so there is also a signature in cosign's older format, under a tag.
    pub(super) fn sign(&self, repository: &str, digest: &str) -> anyhow::Result<()> {
        let subject = format!("{repository}@{digest}");
        self.cosign(
            "sign",
            &["--recursive", "--new-bundle-format=false", &subject],
        )?;
        self.cosign("sign", &["--recursive", &subject])
    }

    pub(super) fn attach_sbom(
        &self,
        repository: &str,
        digest: &str,
        file: &str,
    ) -> anyhow::Result<()> {
        let image = format!("{repository}@{digest}");
        self.cosign("attest", &["--type=cyclonedx", "--predicate", file, &image])
    }

    fn cosign(&self, command: &str, words: &[&str]) -> anyhow::Result<()> {
        output(
            "cosign",
            &[&[command, "--key", &self.0], &PRIVATE, words].concat(),
        )
        .map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_never_empty_and_its_file_is_found_from_any_folder() {
        assert!(Key::parse("").is_err());
        assert_eq!(Key::parse("env://KEY").unwrap().0, "env://KEY");
        assert!(Path::new(&Key::parse("Cargo.toml").unwrap().0).is_absolute());
    }
}

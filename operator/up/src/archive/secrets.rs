//! The files that stand in for the Secret and the CA bundle of a store or an old cluster, from the objects of the manifest.
//!
//! **Invariant:** only their owner can read them, none is left from an earlier run, and no error repeats a value.

use super::{ArchiveError, unusable};
use crate::security;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use rmq_operator::spec::archive_keys::BucketFiles;
use rmq_operator::spec::migrate_keys::CREDENTIAL_FILES;
use rmq_operator_api::BucketRef;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The Secrets and ConfigMaps of a manifest, each under its kind and name.
pub type Contents = BTreeMap<String, Value>;

/// Writes the files of one store below the data folder. What the manifest lacks is named in a note.
pub(super) fn provide(
    dir: &Path,
    bucket: BucketRef<'_>,
    contents: &Contents,
    notes: &mut Vec<String>,
) -> Result<BucketFiles, ArchiveError> {
    let (section, dir) = (bucket.section, dir.join("secrets").join(bucket.section));
    rmq_files::if_present(std::fs::remove_dir_all(&dir)).map_err(unusable(&dir))?;
    let write = |path: &Path, text: &str| security::write(path, text).map_err(unusable(&dir));
    let mut files = BucketFiles::default();
    if let Some(name) = bucket.credentials_secret {
        let folder = dir.join("credentials");
        if let Some(values) = values(contents, "Secret", name)? {
            for (key, value) in values {
                write(&folder.join(key), &value)?;
            }
            files.credentials = Some(folder.display().to_string());
        } else {
            notes.push(format!(
                "spec.{section}.credentialsSecret: Secret {name} is not in the manifest, so the \
                 credentials come from the environment"
            ));
        }
    }
    if let Some(ca) = bucket.ca_bundle {
        let (kind, name) = match &ca.secret {
            Some(name) => ("Secret", name.as_str()),
            None => ("ConfigMap", ca.config_map.as_deref().unwrap_or_default()),
        };
        if let Some(values) = values(contents, kind, name)? {
            let text = values.get(&ca.key).ok_or_else(|| {
                let key = &ca.key;
                ArchiveError::Manifest(format!(
                    "{kind} {name} has no key {key}: add it, or set spec.{section}.caBundle.key"
                ))
            })?;
            let path = dir.join("ca.crt");
            write(&path, text)?;
            files.ca = Some(path.display().to_string());
        } else {
            notes.push(format!(
                "spec.{section}.caBundle: {kind} {name} is not in the manifest, so only public CAs \
                 are trusted"
            ));
        }
    }
    Ok(files)
}

/// Writes the files of `migrateFrom.credentialsSecret`, if there is one, and returns their folder.
pub(crate) fn provide_old_credentials(
    dir: &Path,
    secret: Option<&str>,
    contents: &Contents,
) -> Result<Option<PathBuf>, ArchiveError> {
    let dir = dir.join("secrets").join("migrateFrom");
    rmq_files::if_present(std::fs::remove_dir_all(&dir)).map_err(unusable(&dir))?;
    let Some(name) = secret else {
        return Ok(None);
    };
    let values = values(contents, "Secret", name)?.unwrap_or_default();
    for key in CREDENTIAL_FILES {
        let text = values.get(key).ok_or_else(|| {
            ArchiveError::Manifest(format!(
                "spec.migrateFrom.credentialsSecret: the manifest has no Secret {name} with the key {key}: add it"
            ))
        })?;
        security::write(&dir.join(key), text).map_err(unusable(&dir))?;
    }
    Ok(Some(dir))
}

/// The texts of an object by their keys, as a pod would find them in its volume.
pub(crate) fn values(
    contents: &Contents,
    kind: &str,
    name: &str,
) -> Result<Option<BTreeMap<String, String>>, ArchiveError> {
    let Some(object) = contents.get(&format!("{kind} {name}")) else {
        return Ok(None);
    };
    let mut values = BTreeMap::new();
    for (field, is_encoded) in [("data", kind == "Secret"), ("stringData", false)] {
        for (key, value) in object[field].as_object().into_iter().flatten() {
            let invalid = |why: &str| {
                let key = key.escape_debug();
                ArchiveError::Manifest(format!("{kind} {name}: {field}.{key} {why}"))
            };
            let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
            if !key.chars().all(is_plain) || key.chars().all(|c| c == '.') {
                return Err(invalid(
                    "is not a valid key: use letters, digits, '-', '_' and '.'",
                ));
            }
            let text = value.as_str();
            let text = text.ok_or_else(|| invalid("is not a string: write it in quotes"))?;
            let text = if is_encoded {
                let bytes = STANDARD.decode(text.replace(['\r', '\n'], "")).ok();
                let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
                text.ok_or_else(|| invalid("is not text in Base64: plain text goes in stringData"))?
            } else {
                text.to_owned()
            };
            values.insert(key.clone(), text);
        }
    }
    Ok(Some(values))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_old_clusters_credentials_come_from_the_manifest_and_go_with_it() {
        let dir = tempfile::tempdir().unwrap();
        let secret = serde_json::json!({"stringData": {"accessKey": "a", "secretKey": "b"}});
        let contents = Contents::from([("Secret old".to_owned(), secret)]);
        let provide = |name| provide_old_credentials(dir.path(), name, &contents);
        let folder = provide(Some("old")).unwrap().unwrap();
        assert_eq!(
            std::fs::read_to_string(folder.join("secretKey")).unwrap(),
            "b"
        );
        assert!(provide(None).unwrap().is_none() && !folder.exists());
        let error = provide(Some("other")).unwrap_err().to_string();
        assert!(
            error.contains("no Secret other with the key accessKey"),
            "{error}"
        );
    }
}

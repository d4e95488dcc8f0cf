//! The archive: an OCI image layout in a tar, with the index that `docker load` reads beside it.
//!
//! **Invariant:** every blob's name is the SHA-256 of its bytes and every descriptor's size is its
//! length. The bytes depend on the description and the contents alone.
//!
//! Formats: OCI image-spec 1.1 (image layout, manifest, configuration, annotations).

use super::layer::{self, Contents, USER};
use crate::archive::{gzip, sha256};
use anyhow::Context as _;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// What the image says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Description {
    /// Name and tag, as `localhost/rocketmq:0.1.0`.
    pub(super) name: String,
    /// The product's version.
    pub(super) version: String,
    /// The commit.
    pub(super) revision: String,
    /// Seconds since 1970: the commit's time, not the build's.
    pub(super) created_secs: i64,
}

/// What was made.
#[derive(Clone, Debug)]
pub(super) struct Archive {
    /// The tar.
    pub(super) bytes: Vec<u8>,
    /// The digest of the manifest, or of the index of several, which names the image whatever its tag says.
    pub(super) digest: String,
    /// The bytes of the largest layer: what a node may have to pull.
    pub(super) pulled: usize,
}

/// Blobs by the hexadecimal digits of their digest.
#[derive(Default)]
struct Blobs(BTreeMap<String, Vec<u8>>);

impl Blobs {
    /// Takes a blob and gives its descriptor.
    fn add(&mut self, media_type: &str, bytes: Vec<u8>) -> Value {
        let digits = sha256(&bytes);
        let descriptor = json!({
            "mediaType": media_type,
            "digest": format!("sha256:{digits}"),
            "size": bytes.len(),
        });
        self.0.insert(digits, bytes);
        descriptor
    }
}

/// The tag of an image's name. What follows the port of a registry is none.
pub(super) fn tag(name: &str) -> anyhow::Result<&str> {
    let parts = name.rsplit_once(':');
    let tag = parts.map_or("", |(_, tag)| tag);
    anyhow::ensure!(
        !tag.is_empty() && !tag.contains('/'),
        "{name} has no tag: an image is called NAME:TAG"
    );
    Ok(tag)
}

/// Adds the image of one processor; gives its descriptor, and what `docker load` reads of it.
fn image(
    blobs: &mut Blobs,
    description: &Description,
    contents: &Contents,
) -> anyhow::Result<(Value, Value)> {
    let architecture = contents.architecture;
    let layer = layer::tar(contents)?;
    let config = config(description, architecture, &sha256(&layer))?;
    let config = blobs.add(CONFIG, serde_json::to_vec(&config)?);
    let layer = blobs.add(LAYER, gzip(&layer)?);
    let docker = json!([{
        "Config": blob_path(&config)?,
        "RepoTags": [description.name],
        "Layers": [blob_path(&layer)?],
    }]);
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": config,
        "layers": [layer],
        "annotations": labels(description)?,
    });
    let mut manifest = blobs.add(MANIFEST, serde_json::to_vec(&manifest)?);
    manifest["platform"] = json!({ "architecture": architecture, "os": "linux" });
    Ok((manifest, docker))
}

fn index(manifests: &[Value]) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": manifests }))
}

/// Makes the archive with an image for each processor. Of several, a docker that knows no
/// index takes the first.
pub(super) fn archive(description: &Description, images: &[Contents]) -> anyhow::Result<Archive> {
    let tag = tag(&description.name)?;
    let mut blobs = Blobs::default();
    let (manifests, docker): (Vec<Value>, Vec<Value>) = images
        .iter()
        .map(|contents| image(&mut blobs, description, contents))
        .collect::<anyhow::Result<_>>()?;
    let docker = docker.first().context("no program")?;
    let pulled = blobs.0.values().map(Vec::len).max().unwrap_or_default();
    let mut named = match manifests.as_slice() {
        [only] => only.clone(),
        several => blobs.add(INDEX, index(several)?),
    };
    let digest = named["digest"].as_str().unwrap_or_default().to_owned();
    named["annotations"] = json!({
        "io.containerd.image.name": description.name,
        "org.opencontainers.image.ref.name": tag,
    });
    let mut files = vec![
        ("index.json".to_owned(), index(&[named])?),
        ("manifest.json".to_owned(), serde_json::to_vec(docker)?),
        (
            "oci-layout".to_owned(),
            br#"{"imageLayoutVersion":"1.0.0"}"#.to_vec(),
        ),
    ];
    let blobs = blobs.0.into_iter();
    files.extend(blobs.map(|(digits, bytes)| (format!("blobs/sha256/{digits}"), bytes)));
    let bytes = tar(&files)?;
    Ok(Archive {
        bytes,
        digest,
        pulled,
    })
}

fn config(
    description: &Description,
    architecture: &str,
    layer_digits: &str,
) -> anyhow::Result<Value> {
    let created = rfc3339(description.created_secs)?;
    Ok(json!({
        "created": created,
        "architecture": architecture,
        "os": "linux",
        "config": {
            "User": format!("{USER}:{USER}"),
            "Env": ["PATH=/usr/bin"],
            "Entrypoint": [format!("/{}", layer::PROGRAM)],
            "WorkingDir": "/",
            "Labels": labels(description)?,
        },
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{layer_digits}")] },
        "history": [{ "created": created, "created_by": "cargo xtask image" }],
    }))
}

fn labels(description: &Description) -> anyhow::Result<Value> {
    Ok(json!({
        "org.opencontainers.image.title": "rocketmq",
        "org.opencontainers.image.description":
            "RocketMQ for Kubernetes: NameServer, broker, operator and tools in one program",
        "org.opencontainers.image.licenses": "Apache-2.0",
        "org.opencontainers.image.version": description.version,
        "org.opencontainers.image.revision": description.revision,
        "org.opencontainers.image.created": rfc3339(description.created_secs)?,
    }))
}

fn blob_path(descriptor: &Value) -> anyhow::Result<String> {
    let digest = descriptor["digest"].as_str().context("no digest")?;
    Ok(format!("blobs/{}", digest.replace(':', "/")))
}

fn tar(files: &[(String, Vec<u8>)]) -> anyhow::Result<Vec<u8>> {
    let mut builder = tar::Builder::new(Vec::new());
    for (path, bytes) in files {
        let mut header = tar::Header::new_ustar();
        header.set_mode(0o644);
        header.set_mtime(0);
        header.set_size(u64::try_from(bytes.len())?);
        builder.append_data(&mut header, path, bytes.as_slice())?;
    }
    Ok(builder.into_inner()?)
}

/// `2026-11-30T12:00:00Z` of seconds since 1970.
fn rfc3339(seconds: i64) -> anyhow::Result<String> {
    let time = jiff::Timestamp::from_second(seconds).context("a time out of range")?;
    Ok(time.to_string())
}

#[cfg(test)]
mod tests {
    use super::super::elf::program_with_header;
    use super::*;
    use flate2::read::GzDecoder;
    use std::io::Read as _;

    fn description() -> Description {
        Description {
            name: "localhost/rocketmq:0.1.0".to_owned(),
            version: "0.1.0".to_owned(),
            revision: "abc".to_owned(),
            created_secs: 1_780_000_000,
        }
    }

    fn contents(architecture: &'static str, program: &[u8]) -> Contents {
        Contents {
            architecture,
            program: program.to_vec(),
            ..Contents::default()
        }
    }

    fn archive(description: &Description, program: &[u8]) -> anyhow::Result<Archive> {
        super::archive(description, &[contents("amd64", program)])
    }

    fn files(archive: &[u8]) -> BTreeMap<String, Vec<u8>> {
        let mut found = BTreeMap::new();
        let mut archive = tar::Archive::new(archive);
        for entry in archive.entries().unwrap() {
            let mut entry = entry.unwrap();
            let path = entry.path().unwrap().to_str().unwrap().to_owned();
            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes).unwrap();
            found.insert(path, bytes);
        }
        found
    }

    fn blob<'a>(files: &'a BTreeMap<String, Vec<u8>>, descriptor: &Value) -> &'a [u8] {
        let bytes = &files[&blob_path(descriptor).unwrap()];
        assert_eq!(descriptor["size"], bytes.len());
        assert_eq!(descriptor["digest"], format!("sha256:{}", sha256(bytes)));
        bytes
    }

    fn json_of(bytes: &[u8]) -> Value {
        serde_json::from_slice(bytes).unwrap()
    }

    #[test]
    fn every_descriptor_leads_to_a_blob_of_its_digest_and_size() {
        let program = program_with_header(1);
        let archive = archive(&description(), &program).unwrap();
        let files = files(&archive.bytes);
        let index = json_of(&files["index.json"]);
        let named = &index["manifests"][0];
        assert_eq!(named["digest"], archive.digest);
        assert_eq!(
            named["annotations"]["io.containerd.image.name"],
            "localhost/rocketmq:0.1.0"
        );
        let manifest = json_of(blob(&files, named));
        let config = json_of(blob(&files, &manifest["config"]));
        let layer = blob(&files, &manifest["layers"][0]);
        let mut tar = Vec::new();
        GzDecoder::new(layer).read_to_end(&mut tar).unwrap();
        assert_eq!(
            config["rootfs"]["diff_ids"][0],
            format!("sha256:{}", sha256(&tar))
        );
        assert!(tar.windows(program.len()).any(|part| part == program));
    }

    #[test]
    fn the_image_runs_the_program_as_a_user_without_rights_and_says_what_it_is() {
        let archive = archive(&description(), b"program").unwrap();
        let files = files(&archive.bytes);
        let manifest = json_of(blob(&files, &json_of(&files["index.json"])["manifests"][0]));
        let config = json_of(blob(&files, &manifest["config"]));
        assert_eq!(config["config"]["User"], "65532:65532");
        assert_eq!(config["config"]["Entrypoint"], json!(["/usr/bin/rocketmq"]));
        let labels = &config["config"]["Labels"];
        assert_eq!(labels["org.opencontainers.image.version"], "0.1.0");
        assert_eq!(labels["org.opencontainers.image.revision"], "abc");
        assert_eq!(
            labels["org.opencontainers.image.created"],
            "2026-05-28T20:26:40Z"
        );
    }

    #[test]
    fn one_name_leads_every_processor_to_its_own_program() {
        let programs = [("amd64", b"one"), ("arm64", b"two")];
        let images = programs.map(|(processor, program)| contents(processor, program));
        let outer = files(&super::archive(&description(), &images).unwrap().bytes);
        let named = &json_of(&outer["index.json"])["manifests"][0];
        assert_eq!(named["mediaType"], INDEX);
        let index = json_of(blob(&outer, named));
        for (place, (processor, program)) in programs.into_iter().enumerate() {
            let entry = &index["manifests"][place];
            assert_eq!(entry["platform"]["architecture"], processor);
            let manifest = json_of(blob(&outer, entry));
            let config = json_of(blob(&outer, &manifest["config"]));
            assert_eq!(config["architecture"], processor);
            let layer = gzip(&layer::tar(&contents(processor, program)).unwrap()).unwrap();
            assert_eq!(blob(&outer, &manifest["layers"][0]), layer);
        }
    }

    #[test]
    fn docker_finds_the_same_configuration_and_layer() {
        let archive = archive(&description(), b"program").unwrap();
        let files = files(&archive.bytes);
        let docker = json_of(&files["manifest.json"]);
        assert_eq!(docker[0]["RepoTags"], json!(["localhost/rocketmq:0.1.0"]));
        for path in [&docker[0]["Config"], &docker[0]["Layers"][0]] {
            assert!(files.contains_key(path.as_str().unwrap()), "{path}");
        }
    }

    #[test]
    fn the_same_program_and_commit_give_the_same_bytes() {
        let first = archive(&description(), b"program").unwrap();
        let second = archive(&description(), b"program").unwrap();
        assert_eq!(first.bytes, second.bytes);
        let other = archive(&description(), b"another").unwrap();
        assert_ne!(first.digest, other.digest);
    }

    #[test]
    fn a_name_without_a_tag_is_refused() {
        for name in [
            "rocketmq",
            "rocketmq:",
            "registry.example.com:5000/rocketmq",
        ] {
            let untagged = Description {
                name: name.to_owned(),
                ..description()
            };
            assert!(archive(&untagged, b"program").is_err(), "{name}");
        }
        assert_eq!(tag("registry.example.com:5000/mq:1").unwrap(), "1");
    }
}

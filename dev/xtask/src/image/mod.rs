//! `cargo xtask image`: the product as a container image, without a container daemon.
//!
//! **Invariant:** unless it is a quick one, the image holds one static program and its notices, and the same
//! commit and toolchain give the same bytes. What stands in the archive is in `oci.rs`,
//! what stands in the image in `layer.rs`. It publishes nothing.

mod elf;
mod layer;
mod oci;
mod quick;

use crate::inventory::{self, Built};
use crate::processor::Processor;
use crate::version::VERSION;
use crate::workspace::{self, root, say};
use anyhow::Context as _;
use layer::Contents;
use oci::Description;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Instant;

/// What a node may have to pull.
const PULLED_BYTES_MAX: usize = 32 << 20;
/// What the charts of the sources call the image.
pub(crate) const DEFAULT_NAME: &str = "localhost/rocketmq";

/// What `cargo xtask image` was told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Options {
    /// Packs the binary of `cargo run` instead of building a static one.
    quick: bool,
    /// `image`, or `image-dev` for a static binary without optimisation.
    profile: String,
    /// The image's processors, with commas between them.
    arch: String,
    /// The image's name with its tag.
    name: Option<String>,
    /// Where the archive goes.
    out: Option<PathBuf>,
    /// Programs built elsewhere, one for each processor; nothing is built then.
    programs: Vec<PathBuf>,
}

impl Options {
    /// Reads `--quick`, `--profile P`, `--arch A,B`, `--name NAME:TAG`, `--out FILE` and `--program FILE,FILE`.
    pub(crate) fn parse(words: &[&str]) -> anyhow::Result<Self> {
        let mut options = Self {
            quick: words.contains(&"--quick"),
            profile: "image".to_owned(),
            arch: std::env::consts::ARCH.to_owned(),
            name: None,
            out: None,
            programs: Vec::new(),
        };
        let mut words = words.iter().filter(|word| **word != "--quick");
        while let Some(option) = words.next() {
            let value = words
                .next()
                .with_context(|| format!("{option} needs a value"));
            match *option {
                "--profile" | "--arch" | "--program" if options.quick => {
                    anyhow::bail!("--quick packs this host's dev build, so it takes no {option}")
                }
                "--profile" => (*value?).clone_into(&mut options.profile),
                "--arch" => (*value?).clone_into(&mut options.arch),
                "--name" => options.name = Some((*value?).to_owned()),
                "--out" => options.out = Some(PathBuf::from(value?)),
                "--program" => options.programs = value?.split(',').map(PathBuf::from).collect(),
                other => {
                    anyhow::bail!(
                        "image {other}: there are --quick, --profile, --arch, --name, --out and --program"
                    )
                }
            }
        }
        anyhow::ensure!(
            !options.out.as_ref().is_some_and(|out| out.is_dir()),
            "--out names a folder: give the path of the archive, such as rocketmq.tar"
        );
        Ok(options)
    }
}

/// Writes the archive and says what to do with it.
pub(crate) fn run(options: &Options) -> anyhow::Result<bool> {
    let out = make(options)?.archive;
    if options.quick {
        say("this image is for trying; for production, leave out --quick");
    }
    say("to load it, where it is wanted:");
    for words in [
        "kind load image-archive",
        "ctr -n k8s.io images import",
        "docker load -i",
    ] {
        say(&format!("  {words} {}", out.display()));
    }
    Ok(true)
}

/// An image that was written.
#[derive(Debug)]
pub(crate) struct Image {
    pub(crate) archive: PathBuf,
    pub(crate) digest: String,
    /// The SBOM of each of its processors.
    pub(crate) sboms: BTreeMap<&'static str, Vec<u8>>,
}

/// Builds the programs and writes the archive.
pub(crate) fn make(options: &Options) -> anyhow::Result<Image> {
    let started = Instant::now();
    // First, for a build takes minutes.
    let description = describe(options.name.clone())?;
    let images = if options.quick {
        anyhow::ensure!(
            std::env::consts::OS == "linux",
            "--quick needs Linux; elsewhere, use the Dockerfile"
        );
        vec![quick::contents(Processor::named(&options.arch)?)?]
    } else {
        static_contents(options)?
    };
    let out = options
        .out
        .clone()
        .unwrap_or_else(|| root().join("target/image/rocketmq.tar"));
    let archive = oci::archive(&description, &images)?;
    let packed = archive.pulled;
    anyhow::ensure!(
        options.quick || options.profile != "image" || packed <= PULLED_BYTES_MAX,
        "the image has {packed} bytes, {PULLED_BYTES_MAX} is the limit: see what grew with cargo bloat"
    );
    workspace::write(&out, &archive.bytes)?;
    say(&format!(
        "{}: {} with {}, for {}, archive {:.1} MiB, {} s",
        out.display(),
        description.name,
        archive.digest,
        options.arch,
        archive.bytes.len() as f64 / f64::from(1 << 20),
        started.elapsed().as_secs()
    ));
    let sboms = images.into_iter().filter_map(|mut contents| {
        let sbom = contents.documents.remove(inventory::SBOM)?;
        Some((contents.architecture, sbom))
    });
    Ok(Image {
        archive: out,
        digest: archive.digest,
        sboms: sboms.collect(),
    })
}

/// Every processor's static program, with its notices.
fn static_contents(options: &Options) -> anyhow::Result<Vec<Contents>> {
    let processors = options.arch.split(',').map(Processor::named);
    let processors = processors.collect::<anyhow::Result<Vec<_>>>()?;
    anyhow::ensure!(
        [0, processors.len()].contains(&options.programs.len()),
        "--program needs one file for each of {}, in that order",
        options.arch
    );
    let built = if options.programs.is_empty() {
        Built::Here
    } else {
        Built::Elsewhere
    };
    let mut images = Vec::new();
    for (place, processor) in processors.into_iter().enumerate() {
        // Before the long build, so that a crate without a license shows at once.
        let documents = inventory::documents(processor, built)?;
        let program = match options.programs.get(place) {
            Some(program) => program.clone(),
            None => build(&options.profile, processor)?,
        };
        let bytes = workspace::read(&program)?;
        elf::check_static(&bytes)
            .and_then(|()| processor.check(&bytes))
            .with_context(|| program.display().to_string())?;
        images.push(Contents {
            architecture: processor.oci,
            program: bytes,
            libraries: layer::Libraries::new(),
            documents,
        });
    }
    Ok(images)
}

/// A static program of its own target folder's place, so that other builds keep what they built.
pub(crate) fn build(profile: &str, processor: Processor) -> anyhow::Result<PathBuf> {
    let target = processor.target();
    let mut cargo = workspace::command(env!("CARGO"));
    if !processor.is_host() {
        cargo.env(processor.linker_variable(), processor.linker());
    }
    let status = cargo
        .args(["build", "--package", "rocketmq", "--bin", "rocketmq"])
        .args(["--locked", "--profile", profile, "--target", &target])
        .env("RUSTFLAGS", processor.flags)
        .env("ROCKETMQ_COMMIT", commit()?.0.unwrap_or_default())
        .stdin(Stdio::null())
        .status()
        .context("cannot start cargo")?;
    anyhow::ensure!(status.success(), "the build ended with {status}");
    Ok(workspace::target()
        .join(target)
        .join(if profile == "dev" { "debug" } else { profile })
        .join("rocketmq"))
}

fn describe(name: Option<String>) -> anyhow::Result<Description> {
    let name = name.unwrap_or_else(|| format!("{DEFAULT_NAME}:{VERSION}"));
    oci::tag(&name)?;
    let (revision, committed) = commit()?;
    let created = std::env::var("SOURCE_DATE_EPOCH").unwrap_or(committed);
    Ok(Description {
        name,
        version: VERSION.to_owned(),
        revision: revision.unwrap_or_else(|| "unknown".to_owned()),
        created_secs: created.parse().context("a time in seconds")?,
    })
}

/// The commit and its time in seconds; sources that came without their history have neither.
fn commit() -> anyhow::Result<(Option<String>, String)> {
    if !root().join(".git").exists() {
        return Ok((None, "0".to_owned()));
    }
    let dirty = !git(&["status", "--porcelain", "--untracked-files=no"])?.is_empty();
    let revision = git(&["rev-parse", "HEAD"])?;
    let revision = if dirty {
        format!("{revision}-dirty")
    } else {
        revision
    };
    Ok((Some(revision), git(&["log", "-1", "--format=%ct"])?))
}

fn git(arguments: &[&str]) -> anyhow::Result<String> {
    Ok(workspace::output("git", arguments)?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_option_is_named_before_the_build() {
        for (words, expected) in [
            (&["--quik"][..], "there are --quick"),
            (&["--out"], "needs a value"),
            (&["--out", "."], "names a folder"),
        ] {
            let error = Options::parse(words).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn options_are_read_and_an_unknown_one_is_refused() {
        let options = Options::parse(&["--profile", "image-dev", "--name", "a/b:c"]).unwrap();
        assert_eq!(options.profile, "image-dev");
        assert_eq!(options.name.as_deref(), Some("a/b:c"));
        assert!(Options::parse(&["--push", "yes"]).is_err());
        assert!(Options::parse(&["--quick", "--out", "a"]).unwrap().quick);
        assert!(Options::parse(&["--arch", "arm64", "--quick"]).is_err());
        assert!(Options::parse(&["--out"]).is_err());
    }
}

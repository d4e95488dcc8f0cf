//! `cargo xtask release`: the image and the charts into a registry, their signatures, and `install.yaml`.
//!
//! **Invariant:** no chart is published before every image that charts and examples name was pulled for
//! every processor. What can be found wrong without a registry is found before anything is pushed.

mod install;
mod named;
mod registry;
mod sign;

use crate::image::{self, DEFAULT_NAME, Image};
use crate::inventory;
use crate::processor::PROCESSORS;
use crate::version::{self, VERSION};
use crate::workspace::{self, output, root, say};
use anyhow::Context as _;
use sign::Key;
use std::collections::BTreeSet;
use std::path::Path;

pub(crate) use registry::check_place;

/// The oldest that the charts take.
const KUBERNETES: &str = "--kube-version=1.30.0";

/// A packed chart.
#[derive(Debug)]
struct Chart {
    name: String,
    /// The path of its file.
    package: String,
}

/// What it was told after the registry.
#[derive(Debug, Default)]
struct Options<'a> {
    /// Whether images must be there for those who have no login.
    public: bool,
    /// Whether it is a rehearsal with the dev build, for this host's processor only.
    quick: bool,
    key: Option<Key>,
    /// Words for `cargo xtask image`.
    image: Vec<&'a str>,
}

impl<'a> Options<'a> {
    fn parse(words: &[&'a str]) -> anyhow::Result<Self> {
        let mut options = Self::default();
        let mut words = words.iter().copied();
        while let Some(option) = words.next() {
            let mut value = || words.next().context(format!("{option} needs a value"));
            match option {
                "--public" => options.public = true,
                "--quick" => options.quick = true,
                "--key" => options.key = Some(Key::parse(value()?)?),
                "--profile" | "--program" => options.image.extend([option, value()?]),
                "--tag" => {
                    let tag = value()?;
                    anyhow::ensure!(
                        tag.strip_prefix('v') == Some(VERSION),
                        "the tag is {tag}, but Cargo.toml asks for v{VERSION}"
                    );
                }
                _ => anyhow::bail!(
                    "release {option}: there are --key, --tag, --public, --quick, --profile and --program"
                ),
            }
        }
        Ok(options)
    }

    fn check_place(&self, place: &str) -> anyhow::Result<()> {
        anyhow::ensure!(
            !self.quick || registry::is_loopback(place),
            "--quick makes an unoptimised image for one processor: name a registry on loopback, or leave it out"
        );
        check_place(place)
    }
}

/// Publishes below `place`, such as `registry.example.com/mq`.
pub(crate) fn run(place: &str, words: &[&str]) -> anyhow::Result<bool> {
    let options = Options::parse(words)?;
    options.check_place(place)?;
    if let Some(finding) = version::check(VERSION)?.first() {
        anyhow::bail!("{finding}");
    }
    inventory::check_host()?;
    output("skopeo", &["--version"])?;
    let folder = root().join("target/publish");
    if folder.exists() {
        std::fs::remove_dir_all(&folder).context("cannot clear target/publish")?;
    }
    let folder = folder.to_string_lossy();

    let crds = package("operator-crds", place, &folder)?;
    let operator = package("operator", place, &folder)?;
    let install_file = format!("{folder}/install.yaml");
    workspace::write(
        install_file.as_ref(),
        install::manifest(&crds, &operator)?.as_bytes(),
    )?;
    // Each after those that it needs.
    let charts = [crds, operator, package("cluster", place, &folder)?];
    let images = named_images(&charts)?;
    let repository = format!("{place}/rocketmq");
    let name = format!("{repository}:{VERSION}");
    anyhow::ensure!(images.contains(&name), "no chart names {name}: {images:?}");
    // Before the long build, so that a wrong key or password shows at once.
    match &options.key {
        Some(key) => key.sign_file(&install_file)?,
        None => eprintln!("warning: without --key, nothing is signed and no SBOM is attached"),
    }

    let image = build_image(&options, &name, &folder)?;
    let archive = image.archive.to_string_lossy();
    say(&format!("pushing {name}"));
    if let Some(key) = &options.key {
        // The tag comes last, so that an interrupted run never leaves it on an unsigned image.
        registry::push_image(&archive, &format!("{repository}@{}", image.digest))?;
        sign_image(key, &image, &repository, &folder)?;
    }
    registry::push_image(&archive, &name)?;
    for name in &images {
        for processor in image.sboms.keys() {
            registry::pull(name, processor, options.public, &format!("{folder}/pulled"))
                .with_context(|| {
                    format!("no chart is published: {name} cannot be pulled for {processor}")
                })?;
            say(&format!("{name} is there for {processor}"));
        }
    }
    for chart in &charts {
        publish_chart(chart, place, options.key.as_ref())?;
    }
    say(&format!("{install_file} installs this release"));
    Ok(true)
}

/// The images that the charts and the examples need.
fn named_images(charts: &[Chart]) -> anyhow::Result<BTreeSet<String>> {
    let mut manifests = Vec::new();
    for chart in charts {
        manifests.push(output("helm", &["template", KUBERNETES, &chart.package])?);
    }
    for example in named::examples()? {
        manifests.extend(workspace::text(&example)?);
    }
    named::images(&manifests.join("\n---\n"))
}

fn build_image(options: &Options<'_>, name: &str, folder: &str) -> anyhow::Result<Image> {
    let processors = PROCESSORS.map(|processor| processor.oci).join(",");
    let archive = format!("{folder}/rocketmq.tar");
    let mut words = options.image.clone();
    words.extend(["--name", name, "--out", &archive]);
    if options.quick {
        words.push("--quick");
    } else {
        words.extend(["--arch", &processors]);
    }
    image::make(&image::Options::parse(&words)?)
}

fn sign_image(key: &Key, image: &Image, repository: &str, folder: &str) -> anyhow::Result<()> {
    key.sign(repository, &image.digest)?;
    for (processor, sbom) in &image.sboms {
        let file = format!("{folder}/rocketmq-{processor}.cdx.json");
        workspace::write(file.as_ref(), sbom)?;
        key.attach_sbom(repository, &image.digest, &file)?;
    }
    say(&format!(
        "{repository}@{} is signed and has its SBOM",
        image.digest
    ));
    Ok(())
}

fn publish_chart(chart: &Chart, place: &str, key: Option<&Key>) -> anyhow::Result<()> {
    say(&format!("pushing the chart {}", chart.name));
    registry::push_chart(&chart.package, place)?;
    if let Some(key) = key {
        let repository = format!("{place}/charts/{}", chart.name);
        let package = workspace::read(chart.package.as_ref())?;
        let digest = registry::chart_digest(&format!("{repository}:{VERSION}"), &package)?;
        key.sign(&repository, &digest)?;
    }
    say(&format!("{} is in oci://{place}/charts", chart.package));
    Ok(())
}

/// `text` with the image that is published below `place` instead of the local one.
pub(crate) fn with_image(text: &str, place: &str) -> String {
    text.replace(DEFAULT_NAME, &format!("{place}/rocketmq"))
}

/// Packs a copy of a chart that names what is published in place of what lies in the sources.
fn package(chart: &str, place: &str, folder: &str) -> anyhow::Result<Chart> {
    let (source, copy) = (Path::new("charts").join(chart), format!("{folder}/{chart}"));
    for file in workspace::files()? {
        let Ok(inside) = file.strip_prefix(&source) else {
            continue;
        };
        let text = workspace::text(&file)?;
        let text = text.with_context(|| format!("{} is no text", file.display()))?;
        let mut text = with_image(&text, place);
        if file.ends_with("NOTES.txt") {
            let published = format!(" --version {VERSION} oci://{place}/charts/rocketmq-");
            text = text.replace(" charts/", &published);
        }
        workspace::write(&Path::new(&copy).join(inside), text.as_bytes())?;
    }
    std::fs::copy(root().join("LICENSE"), format!("{copy}/LICENSE"))
        .context("cannot copy LICENSE")?;
    output("helm", &["package", &copy, "--destination", folder])?;
    let name = format!("rocketmq-{chart}");
    let package = format!("{folder}/{name}-{VERSION}.tgz");
    Ok(Chart { name, package })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quick_image_goes_to_no_registry_outside_this_host() {
        let options = Options::parse(&["--quick"]).unwrap();
        assert!(options.check_place("127.0.0.1:5000/mq").is_ok());
        assert!(options.check_place("registry.example.com/mq").is_err());
    }

    #[test]
    fn the_tag_of_another_version_and_a_choice_of_processors_are_refused() {
        assert!(Options::parse(&["--public", "--tag", &format!("v{VERSION}")]).is_ok());
        assert!(Options::parse(&["--tag", "v0.0.0"]).is_err());
        assert!(Options::parse(&["--arch", "amd64"]).is_err());
    }
}

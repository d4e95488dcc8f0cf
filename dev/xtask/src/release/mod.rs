//! `cargo xtask release`: the image and the charts into a registry.
//!
//! **Invariant:** no chart is published before every image that charts and examples name was pulled for
//! every processor. What can be found wrong without a registry is found before anything is pushed.

mod named;
mod registry;

use crate::image::{self, DEFAULT_NAME, PROCESSORS};
use crate::version::{self, VERSION};
use crate::workspace::{self, output, root, say};
use anyhow::Context as _;
use std::path::Path;

pub(crate) use registry::check_place;

/// Folders of `charts/`, each after those that it needs.
const CHARTS: [&str; 3] = ["operator-crds", "operator", "cluster"];
/// The oldest that the charts take.
const KUBERNETES: &str = "--kube-version=1.30.0";

/// What it was told after the registry.
#[derive(Debug, Default)]
struct Options<'a> {
    /// Whether images must be there for those who have no login.
    public: bool,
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
                "--profile" | "--program" => options.image.extend([option, value()?]),
                "--tag" => {
                    let tag = value()?;
                    anyhow::ensure!(
                        tag.strip_prefix('v') == Some(VERSION),
                        "the tag is {tag}, but Cargo.toml asks for v{VERSION}"
                    );
                }
                _ => anyhow::bail!(
                    "release {option}: there are --tag, --public, --profile and --program"
                ),
            }
        }
        Ok(options)
    }
}

/// Publishes below `place`, such as `registry.example.com/mq`.
pub(crate) fn run(place: &str, words: &[&str]) -> anyhow::Result<bool> {
    let Options {
        public,
        image: mut words,
    } = Options::parse(words)?;
    check_place(place)?;
    if let Some(finding) = version::check(VERSION)?.first() {
        anyhow::bail!("{finding}");
    }
    output("skopeo", &["--version"])?;
    let folder = root().join("target/publish");
    if folder.exists() {
        std::fs::remove_dir_all(&folder).context("cannot clear target/publish")?;
    }
    let folder = folder.to_string_lossy();

    let (mut packages, mut manifests) = (Vec::new(), Vec::new());
    for chart in CHARTS {
        let package = package(chart, place, &folder)?;
        manifests.push(output("helm", &["template", KUBERNETES, &package])?);
        packages.push(package);
    }
    for example in named::examples()? {
        manifests.extend(workspace::text(&example)?);
    }
    let images = named::images(&manifests.join("\n---\n"))?;
    let name = format!("{place}/rocketmq:{VERSION}");
    anyhow::ensure!(images.contains(&name), "no chart names {name}: {images:?}");

    let processors = PROCESSORS.map(|processor| processor.oci);
    let (all, archive) = (processors.join(","), format!("{folder}/rocketmq.tar"));
    words.extend(["--arch", &all, "--name", &name, "--out", &archive]);
    image::make(&image::Options::parse(&words)?)?;
    registry::push_image(&archive, &name)?;
    for image in &images {
        for processor in processors {
            registry::pull(image, processor, public, &format!("{folder}/pulled")).with_context(
                || format!("no chart is published: {image} cannot be pulled for {processor}"),
            )?;
            say(&format!("{image} is there for {processor}"));
        }
    }
    for package in packages {
        registry::push_chart(&package, place)?;
        say(&format!("{package} is in oci://{place}/charts"));
    }
    Ok(true)
}

/// `text` with the image that is published below `place` instead of the local one.
pub(crate) fn with_image(text: &str, place: &str) -> String {
    text.replace(DEFAULT_NAME, &format!("{place}/rocketmq"))
}

/// Packs a copy of a chart that names what is published in place of what lies in the sources.
fn package(chart: &str, place: &str, folder: &str) -> anyhow::Result<String> {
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
    output("helm", &["package", &copy, "--destination", folder])?;
    Ok(format!("{folder}/rocketmq-{chart}-{VERSION}.tgz"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tag_of_another_version_and_a_choice_of_processors_are_refused() {
        assert!(Options::parse(&["--public", "--tag", &format!("v{VERSION}")]).is_ok());
        assert!(Options::parse(&["--tag", "v0.0.0"]).is_err());
        assert!(Options::parse(&["--arch", "amd64"]).is_err());
    }
}

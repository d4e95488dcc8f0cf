//! `cargo xtask dist`: the release archives for Linux, each with a checksum file and an SBOM.
//!
//! **Invariant:** the same binary and sources give the same bytes. The binary is the image's static one,
//! unless `--program` names another. Nothing is published.

use crate::archive::{self, Content, Entry};
use crate::image;
use crate::inventory::{self, Built};
use crate::processor::Processor;
use crate::release;
use crate::version::VERSION;
use crate::workspace::{self, read, root, say};
use anyhow::Context as _;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// What users get from the repository, besides every Markdown page: the pages link to each other.
const SHIPPED: [&str; 5] = ["LICENSE", "charts", "crds", "docs", "examples"];
/// It states the binary's own default for the image, which the chart always overrides.
const CLI_REFERENCE: &str = "docs/reference/cli.md";
/// Each shell, and the file name under which it looks for a command's completions.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "rocketmq.bash"),
    ("fish", "rocketmq.fish"),
    ("zsh", "_rocketmq"),
];

/// Contents by path inside the archive's directory.
type Files = BTreeMap<String, Vec<u8>>;

#[derive(Debug)]
struct Options {
    processors: Vec<Processor>,
    /// A binary for this host that is packed as it is.
    program: Option<PathBuf>,
    out: PathBuf,
    /// Where `cargo xtask release` publishes. Without it, the charts name the image of `cargo xtask image`.
    registry: Option<String>,
}

impl Options {
    fn parse(words: &[&str], host: Processor) -> anyhow::Result<Self> {
        let mut options = Self {
            processors: vec![host],
            program: None,
            out: workspace::target().join("dist"),
            registry: None,
        };
        for pair in words.chunks(2) {
            match *pair {
                ["--arch", names] => {
                    let processors = names.split(',').map(Processor::named);
                    options.processors = processors.collect::<anyhow::Result<_>>()?;
                }
                ["--program", file] => options.program = Some(std::path::absolute(file)?),
                ["--out", directory] => options.out = directory.into(),
                ["--registry", place] => {
                    release::check_place(place)?;
                    options.registry = Some(place.to_owned());
                }
                _ => anyhow::bail!(
                    "dist {}: the options are --arch A,B, --program FILE, --registry HOST/PATH and --out DIR",
                    pair.join(" ")
                ),
            }
        }
        anyhow::ensure!(
            options.program.is_none() || options.processors == [host],
            "--program takes a binary for this host, which is run to generate the completions: remove --arch"
        );
        Ok(options)
    }
}

/// Writes one archive for each processor.
pub(crate) fn run(words: &[&str]) -> anyhow::Result<bool> {
    let host = Processor::named(std::env::consts::ARCH)?;
    let options = Options::parse(words, host)?;
    anyhow::ensure!(
        cfg!(target_os = "linux"),
        "release archives are built on Linux; on this system use `cargo install --locked --path crates/cli`"
    );
    let binary_for = |processor| match &options.program {
        Some(program) => Ok(program.clone()),
        None => image::build("image", processor),
    };
    let mut files = sources()?;
    if let Some(place) = &options.registry {
        name_published_image(&mut files, place);
    }
    // A binary for another processor cannot run here, and the scripts are the same for all.
    files.extend(completions(&binary_for(host)?)?);
    let built = match options.program {
        Some(_) => Built::Elsewhere,
        None => Built::Here,
    };
    for &processor in &options.processors {
        let path = binary_for(processor)?;
        let binary = read(&path)?;
        let checked = processor.check(&binary);
        checked.with_context(|| path.display().to_string())?;
        let name = format!("rocketmq-{VERSION}-{}", processor.target());
        for (file, bytes) in inventory::documents(processor, built)? {
            if file == inventory::SBOM {
                workspace::write(&options.out.join(format!("{name}.cdx.json")), &bytes)?;
            }
            files.insert(file.to_owned(), bytes);
        }
        let packed = pack(&name, &binary, &files)?;
        let file = format!("{name}.tar.gz");
        let checksum = format!("{}  {file}\n", archive::sha256(&packed));
        let out = options.out.join(file);
        workspace::write(&out, &packed)?;
        workspace::write(&out.with_added_extension("sha256"), checksum.as_bytes())?;
        say(&out.display().to_string());
    }
    Ok(true)
}

fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "md")
}

fn sources() -> anyhow::Result<Files> {
    workspace::files()?
        .into_iter()
        .filter(|path| is_page(path) || SHIPPED.iter().any(|shipped| path.starts_with(shipped)))
        .map(|path| {
            let mut bytes = read(&root().join(&path))?;
            if is_page(&path) {
                bytes = without_source_links(std::str::from_utf8(&bytes)?).into_bytes();
            }
            Ok((path.display().to_string(), bytes))
        })
        .collect()
}

/// The archive has no sources, so a link to a Rust file becomes its text and the file's path.
fn without_source_links(page: &str) -> String {
    let unlink = |part: &str| {
        let (before, path) = part.strip_suffix(".rs)")?.rsplit_once("](")?;
        let (before, text) = before.rsplit_once('[')?;
        (!path.contains([':', ')'])).then(|| format!("{before}{text} (`{path}.rs`)"))
    };
    let parts = page.split_inclusive(".rs)");
    parts
        .map(|part| unlink(part).unwrap_or_else(|| part.to_owned()))
        .collect()
}

/// Makes the charts, the examples and the manual name the image below `place`.
fn name_published_image(files: &mut Files, place: &str) {
    for (path, bytes) in files {
        if path != CLI_REFERENCE
            && let Ok(text) = std::str::from_utf8(bytes)
        {
            *bytes = release::with_image(text, place).into_bytes();
        }
    }
}

fn completions(binary: &Path) -> anyhow::Result<Files> {
    let scripts = COMPLETIONS.iter().map(|(shell, file)| {
        let script = workspace::output(binary, &["completions", shell])?;
        Ok((format!("completions/{file}"), script.into_bytes()))
    });
    scripts.collect()
}

/// A compressed tar that unpacks into the directory `name`.
fn pack(name: &str, binary: &[u8], files: &Files) -> anyhow::Result<Vec<u8>> {
    let inside = |path: &str| format!("{name}/{path}");
    let mut entries = vec![
        (inside("rocketmq"), 0o755, Content::File(binary)),
        // Under this name the binary is the kubectl plugin.
        (inside("kubectl-rmq"), 0o777, Content::Link("rocketmq")),
    ];
    for (path, bytes) in files {
        entries.push((inside(path), 0o644, Content::File(bytes)));
    }
    let entries = entries.iter().map(|(path, mode, content)| Entry {
        path,
        mode: *mode,
        content: *content,
    });
    archive::gzip(&archive::tar(&entries.collect::<Vec<_>>())?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::read::GzDecoder;

    #[test]
    fn an_archive_has_one_directory_and_no_trace_of_time_or_user() {
        let files = Files::from([("examples/ha.yaml".to_owned(), b"kind".to_vec())]);
        let packed = pack("release", b"binary", &files).unwrap();
        assert_eq!(packed, pack("release", b"binary", &files).unwrap());
        let decoder = GzDecoder::new(packed.as_slice());
        assert_eq!(decoder.header().unwrap().mtime(), 0);
        let mut seen = Vec::new();
        for entry in tar::Archive::new(decoder).entries().unwrap() {
            let header = entry.unwrap().header().clone();
            assert_eq!((header.mtime().unwrap(), header.uid().unwrap()), (0, 0));
            let path = header.path().unwrap();
            seen.push(format!("{:o} {}", header.mode().unwrap(), path.display()));
        }
        let expected = [
            "755 release/rocketmq",
            "777 release/kubectl-rmq",
            "644 release/examples/ha.yaml",
        ];
        assert_eq!(seen, expected);
    }

    #[test]
    fn every_relative_link_in_a_shipped_page_leads_to_a_shipped_file() {
        let files = sources().unwrap();
        let root = root().canonicalize().unwrap();
        let is_shipped = |target| {
            files
                .keys()
                .any(|path| root.join(path).starts_with(&target))
        };
        let mut broken = Vec::new();
        for (page, bytes) in files.iter().filter(|(path, _)| is_page(path.as_ref())) {
            let text = std::str::from_utf8(bytes).unwrap();
            let prose: String = text.split('`').step_by(2).collect();
            for rest in prose.split("](").skip(1) {
                let link = rest.split([')', '#']).next().unwrap();
                let target = root.join(page).with_file_name(link).canonicalize();
                if !link.contains("://") && !target.is_ok_and(is_shipped) {
                    broken.push(format!("{page}: {link}"));
                }
            }
        }
        assert_eq!(broken, [""; 0]);
    }

    #[test]
    fn the_files_of_a_published_archive_name_the_published_image() {
        let mut files = sources().unwrap();
        name_published_image(&mut files, "registry.example.com/mq");
        let local = files
            .iter()
            .filter(|(_, bytes)| String::from_utf8_lossy(bytes).contains(image::DEFAULT_NAME));
        assert_eq!(
            local.map(|(path, _)| path).collect::<Vec<_>>(),
            [CLI_REFERENCE]
        );
        for chart in ["operator", "cluster"] {
            let values = std::str::from_utf8(&files[&format!("charts/{chart}/values.yaml")]);
            let values = values.unwrap();
            assert!(values.contains("repository: registry.example.com/mq/rocketmq\n"));
            assert!(!values.contains("localhost"), "{values}");
        }
        let workflow = std::fs::read_to_string(root().join(".github/workflows/release.yaml"));
        let workflow = workflow.unwrap();
        let place = workflow.split("cargo xtask release ").nth(1).unwrap();
        let option = format!("--registry {}", place.split(' ').next().unwrap());
        let mut packs = workflow.lines().filter(|line| line.contains("xtask dist"));
        assert!(packs.next().unwrap().contains(&option));
    }

    #[test]
    fn unknown_incomplete_and_contradictory_options_are_refused() {
        let parse = |words| Options::parse(words, Processor::named("amd64").unwrap());
        let both = parse(&["--arch", "amd64,arm64"]).unwrap();
        assert_eq!(both.processors, crate::processor::PROCESSORS);
        assert!(parse(&["--push", "yes"]).is_err());
        assert!(parse(&["--out"]).is_err());
        assert!(parse(&["--arch", "arm64", "--program", "rocketmq"]).is_err());
    }
}

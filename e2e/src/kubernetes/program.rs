//! An image of the program that the tests built anyway, with the libraries that it needs: no build of
//! its own. For a run that wants to know soon; the image that is shipped holds nothing but the program.
//!
//! **Invariant:** the same paths, user and entry as in the shipped image, so that manifests fit both.

use super::command;
use super::docker::{Docker, docker};
use anyhow::Context as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

const USER: &str = "65532:65532";

/// Makes the image `name` and gives its archive, below `folder`.
pub(super) fn archive(folder: &Path, name: &str) -> anyhow::Result<PathBuf> {
    Files::gather(folder, &[])?.archive(name, "")
}

/// Such an image in a running Docker engine, under a name of its own. It is removed with this value.
#[derive(Debug)]
pub(crate) struct Image {
    pub(crate) name: String,
    _engine: Docker,
}

impl Image {
    /// `None` where no engine can be had.
    pub(crate) fn build(folder: &Path) -> anyhow::Result<Option<Self>> {
        let engine = Docker::ready(folder, command::Progress::start());
        let Ok(engine) = engine.inspect_err(|error| eprintln!("{error:#}")) else {
            return Ok(None);
        };
        let name = format!("localhost/rocketmq-e2e:{}", std::process::id());
        Files::gather(folder, &[])?.build(&name, "")?;
        Ok(Some(Self {
            name,
            _engine: engine,
        }))
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        if let Err(error) = docker(&["rmi", &self.name]) {
            eprintln!("{error:#}");
        }
    }
}

/// What such an image holds.
#[derive(Debug)]
pub(super) struct Files {
    context: PathBuf,
    /// The program's path in the image.
    entry: &'static str,
    /// The image's default user and group.
    pub(super) user: &'static str,
}

impl Files {
    /// Copies the program, `more` libraries and all that they need to a place below `folder`.
    pub(super) fn gather(folder: &Path, more: &[PathBuf]) -> anyhow::Result<Self> {
        Self::of_binary(&crate::cluster::program()?, folder, more)
    }

    /// As [`Self::gather`], with another binary than the tested one.
    pub(super) fn of_binary(
        program: &Path,
        folder: &Path,
        more: &[PathBuf],
    ) -> anyhow::Result<Self> {
        let context = folder.join("program-image");
        let place = context.join("root/usr/bin/rocketmq");
        put(program, &place)?;
        // What is there for debuggers only is nine tenths of it.
        let mut strip = Command::new("strip");
        strip.arg(&place);
        if let Err(error) = command::output(strip, None) {
            eprintln!("the image is large: {error:#}");
        }
        let mut all = more.to_vec();
        for file in more.iter().map(PathBuf::as_path).chain([program]) {
            all.extend(libraries(file)?);
        }
        for library in &all {
            let inside = library.strip_prefix("/").unwrap_or(library);
            put(library, &context.join("root").join(inside))?;
        }
        std::fs::create_dir_all(context.join("root/tmp"))?;
        let data = context.join("root/data");
        std::fs::create_dir_all(&data)?;
        std::fs::set_permissions(data, std::fs::Permissions::from_mode(0o1777))?;
        Ok(Self {
            context,
            entry: "/usr/bin/rocketmq",
            user: USER,
        })
    }

    /// Nothing but a binary of another maker, which needs no library.
    pub(super) fn of_static_binary(program: &Path, folder: &Path) -> anyhow::Result<Self> {
        let context = folder.join("program-image");
        put(program, &context.join("root/program"))?;
        Ok(Self {
            context,
            entry: "/program",
            user: USER,
        })
    }

    /// Makes the image `name` with these variables (`A=1 B=2`); its archive takes the place of the last one.
    pub(super) fn archive(&self, name: &str, variables: &str) -> anyhow::Result<PathBuf> {
        self.build(name, variables)?;
        let archive = self.context.with_extension("tar");
        docker(&["save", "-o", &archive.display().to_string(), name])?;
        Ok(archive)
    }

    fn build(&self, name: &str, variables: &str) -> anyhow::Result<()> {
        let Self { entry, user, .. } = self;
        let dockerfile = format!(
            "FROM scratch\nCOPY root/ /\nENV PATH=/usr/bin {variables}\nUSER {user}\n\
             ENTRYPOINT [\"{entry}\"]\n"
        );
        std::fs::write(self.context.join("Dockerfile"), dockerfile)?;
        let at = self.context.display().to_string();
        docker(&[
            "build",
            "-q",
            "--force-rm",
            "--network=none",
            "-t",
            name,
            &at,
        ])
        .map(drop)
    }
}

fn put(from: &Path, to: &Path) -> anyhow::Result<()> {
    if let Some(folder) = to.parent() {
        std::fs::create_dir_all(folder)?;
    }
    std::fs::copy(from, to).with_context(|| format!("cannot copy {}", from.display()))?;
    Ok(())
}

/// The libraries of a program, and the loader that puts them together.
fn libraries(program: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut ldd = Command::new("ldd");
    ldd.arg(program);
    Ok(paths(&command::output(ldd, None)?))
}

fn paths(said: &str) -> Vec<PathBuf> {
    let lines = said.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        words.find(|word| word.starts_with('/')).map(PathBuf::from)
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_are_the_paths_of_ldd_and_what_the_kernel_gives_is_none() {
        let said = "\tlinux-vdso.so.1 (0x00007fff)\n\
                    \tlibc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f)\n\
                    \t/lib64/ld-linux-x86-64.so.2 (0x00007f)\n";
        let wanted = [
            "/lib/x86_64-linux-gnu/libc.so.6",
            "/lib64/ld-linux-x86-64.so.2",
        ];
        assert_eq!(paths(said), wanted.map(PathBuf::from));
        assert!(paths("\tstatically linked\n").is_empty());
    }
}

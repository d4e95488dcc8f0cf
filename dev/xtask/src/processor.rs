//! The processors that there are images for.
//!
//! **Invariant:** an image names the processor of its program, whatever computer made it.

use anyhow::Context as _;
use std::ffi::OsString;

/// Where an ELF file says what it runs on.
const MACHINE_AT: usize = 18;

/// One kind, under its three names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Processor {
    /// In an image.
    pub(crate) oci: &'static str,
    /// In a target of Rust.
    rust: &'static str,
    /// What makes a static program for it.
    pub(crate) flags: &'static str,
    elf: u16,
}

/// A release has them all.
pub(crate) const PROCESSORS: [Processor; 2] = [
    Processor {
        oci: "amd64",
        rust: "x86_64",
        flags: "-C target-feature=+crt-static",
        elf: 62,
    },
    Processor {
        oci: "arm64",
        rust: "aarch64",
        // Such a program has fixed addresses anyway. Code that may move fills the table of addresses beyond
        // the 32 KiB that the static C library can reach: "too many GOT entries".
        flags: "-C target-feature=+crt-static -C relocation-model=static",
        elf: 183,
    },
];

impl Processor {
    /// By its name in images or in Rust.
    pub(crate) fn named(name: &str) -> anyhow::Result<Self> {
        let found = PROCESSORS
            .into_iter()
            .find(|it| [it.oci, it.rust].contains(&name));
        found.with_context(|| format!("no image for {name}: there are amd64 and arm64"))
    }

    /// Its Rust target.
    pub(crate) fn target(self) -> String {
        format!("{}-unknown-linux-gnu", self.rust)
    }

    /// The variable by which Cargo is given its linker.
    pub(crate) fn linker_variable(self) -> String {
        let name = format!("CARGO_TARGET_{}_LINKER", self.target());
        name.replace('-', "_").to_uppercase()
    }

    pub(crate) fn is_host(self) -> bool {
        self.rust == std::env::consts::ARCH
    }

    /// The C compiler that links for it, and so chooses the C library.
    pub(crate) fn linker(self) -> OsString {
        match std::env::var_os(self.linker_variable()) {
            Some(linker) => linker,
            None if self.is_host() => "cc".into(),
            None => format!("{}-linux-gnu-gcc", self.rust).into(),
        }
    }

    /// An error unless this ELF program runs on it.
    pub(crate) fn check(self, program: &[u8]) -> anyhow::Result<()> {
        let machine = program.get(MACHINE_AT..).unwrap_or_default();
        anyhow::ensure!(
            machine.starts_with(&self.elf.to_le_bytes()),
            "is not built for {}: name its processor with --arch",
            self.oci
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn a_program_is_taken_for_its_own_processor_only() {
        let program = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        let own = Processor::named(std::env::consts::ARCH).unwrap();
        for processor in PROCESSORS {
            assert_eq!(processor.check(&program).is_ok(), processor == own);
        }
    }
}

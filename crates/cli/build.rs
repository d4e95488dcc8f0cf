//! Lets the linker merge identical functions, of which generic code leaves thousands, and pack the relocations.

use std::{env, process::Command};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |name: &str, value: &str| env::var(name).is_ok_and(|found| found == value);
    // Rust links with LLD by default only for this target, and GNU ld does not know the option.
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    let has_own_linker = env::var_os("RUSTC_LINKER").is_some() || flags.contains("link");
    if is("PROFILE", "release") && is("TARGET", "x86_64-unknown-linux-gnu") && !has_own_linker {
        println!("cargo::rustc-link-arg-bins=-Wl,--icf=all");
        // Every process reads them at its start, and unpacked they take 6 MiB.
        if is("HOST", "x86_64-unknown-linux-gnu") && glibc_minor() >= Some(36) {
            println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
        }
    }
}

fn glibc_minor() -> Option<u32> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output();
    let text = String::from_utf8(output.ok()?.stdout).ok()?;
    text.trim().strip_prefix("glibc 2.")?.parse().ok()
}

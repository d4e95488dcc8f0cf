//! Tests of the workspace's build profiles.
//!
//! **Invariant:** they apply the profiles to an empty binary of the product's name, so they compile none of its code.

use crate::workspace::{self, root};

const PACKAGE: &str = "[package]\nname = \"rocketmq\"\nedition = \"2024\"\n[workspace]\n";

fn has_symbols(profile: &str) -> bool {
    let manifest = std::fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let profiles = &manifest[manifest.find("\n[profile.").unwrap()..];
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let manifest = PACKAGE.to_owned() + profiles;
    workspace::write(&path("Cargo.toml"), manifest.as_bytes()).unwrap();
    workspace::write(&path("src/main.rs"), b"fn main() {}\n").unwrap();
    let words = [
        "build",
        &format!("--profile={profile}"),
        &format!("--manifest-path={}", path("Cargo.toml").display()),
        &format!("--target-dir={}", path("target").display()),
    ];
    workspace::output(env!("CARGO"), &words).unwrap();
    let binary = workspace::read(&path(&format!("target/{profile}/rocketmq"))).unwrap();
    binary.windows(8).any(|bytes| bytes == b".symtab\0")
}

#[test]
#[cfg(target_os = "linux")]
fn an_installed_binary_is_stripped_and_that_of_the_image_keeps_the_names_for_backtraces() {
    assert!(!has_symbols("release"));
    assert!(has_symbols("image"));
}

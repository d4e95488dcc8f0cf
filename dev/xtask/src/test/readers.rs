//! The files that Rust code reads, which Cargo's graph of crates does not show.
//!
//! **Invariant:** pure. It goes by the strings in the code, so it may name too much, and it misses a path that is put
//! together from several strings.

use std::path::{Component, Path, PathBuf};

/// The files and folders that `code` names, relative to the workspace. So are its `file` and the folder of its crate.
pub(super) fn named_paths(code: &str, file: &Path, crate_folder: &Path) -> Vec<PathBuf> {
    let own_folder = file.parent().unwrap_or(crate_folder);
    let knows_root = code.contains("CARGO_MANIFEST_DIR") || code.contains("root()");
    let pieces: Vec<&str> = code.split('"').collect();
    let mut paths = Vec::new();
    for pair in pieces.windows(2) {
        let text = pair[1];
        let is_path_character = |it: char| it.is_ascii_alphanumeric() || "./_-".contains(it);
        if !text.chars().all(is_path_character) || Path::new(text).file_name().is_none() {
            continue;
        }
        if text.contains("../") || pair[0].ends_with("include_str!(") {
            paths.extend(resolve(own_folder, text));
            paths.extend(resolve(crate_folder, text).filter(|_| knows_root));
        } else if (knows_root && text.contains('/')) || pair[0].ends_with("root().join(") {
            paths.push(PathBuf::from(text));
        }
    }
    paths
}

/// `None` if the path leaves the workspace.
fn resolve(folder: &Path, relative: &str) -> Option<PathBuf> {
    let mut path = folder.to_owned();
    for component in Path::new(relative).components() {
        match component {
            Component::Normal(name) => path.push(name),
            Component::ParentDir => path.pop().then_some(())?,
            _ => {}
        }
    }
    Some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(code: &str, path: &str) -> bool {
        let paths = named_paths(code, "shop/till/src/a.rs".as_ref(), "shop/till".as_ref());
        paths.iter().any(|it| Path::new(path).starts_with(it))
    }

    #[test]
    fn a_path_may_begin_at_the_file_at_the_crate_or_at_the_workspace() {
        assert!(names(r#"include_str!("../../b/c.rs")"#, "shop/b/c.rs"));
        assert!(names(r#"include_str!("A.md")"#, "shop/till/src/A.md"));
        let of_crate = r#"concat!(env!("CARGO_MANIFEST_DIR"), "/../../menus")"#;
        assert!(names(of_crate, "menus/a.yaml"));
        assert!(names(r#"root().join("menus")"#, "menus/a.yaml"));
        assert!(names(r#"root().join(["b/src"][0])"#, "b/src/c.rs"));
    }

    #[test]
    fn words_and_paths_that_only_go_up_name_nothing() {
        assert!(!names(r#"root(); name("shop")"#, "shop/b.rs"));
        assert!(!names(r#"refuse("shop/b.rs")"#, "shop/b.rs"));
        assert!(!names(r#"root(); refuse(["../..", ""])"#, "shop/b.rs"));
        assert!(!names(r#"refuse("../../../../shop")"#, "shop/b.rs"));
    }
}

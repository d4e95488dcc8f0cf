//! The files of the image, as a tar: the program, its notices, its user, and a folder for temporary files.
//!
//! **Invariant:** the bytes depend on the given files alone: names in a fixed order, owner root, no time
//! of day. There is no shell and nothing that the user may write to but `/tmp`.

use crate::archive::{self, Content, Entry};
use crate::inventory::Documents;
use std::collections::BTreeMap;

/// Who runs the program: no account of the node has this id.
pub(super) const USER: u32 = 65532;
/// Where the program stands.
pub(super) const PROGRAM: &str = "usr/bin/rocketmq";
const DOCUMENTS: &str = "usr/share/doc/rocketmq";

/// Shared libraries by their paths, without the first slash. Only a quick image has any.
pub(super) type Libraries = BTreeMap<String, Vec<u8>>;

/// What the image of one processor holds.
#[derive(Debug, Default)]
pub(super) struct Contents {
    /// The processor's name in images.
    pub(super) architecture: &'static str,
    pub(super) program: Vec<u8>,
    pub(super) libraries: Libraries,
    pub(super) documents: Documents,
}

/// The layer, not compressed.
pub(super) fn tar(contents: &Contents) -> anyhow::Result<Vec<u8>> {
    let libraries = contents
        .libraries
        .iter()
        .map(|(path, bytes)| (path.clone(), 0o755, bytes));
    let documents = contents
        .documents
        .iter()
        .map(|(name, bytes)| (format!("{DOCUMENTS}/{name}"), 0o644, bytes));
    let others: Vec<_> = libraries.chain(documents).collect();
    let passwd = format!(
        "root:x:0:0:root:/:/sbin/nologin\nrocketmq:x:{USER}:{USER}:rocketmq:/tmp:/sbin/nologin\n"
    );
    let group = format!("root:x:0:\nrocketmq:x:{USER}:\n");
    let folder = |path, mode| Entry {
        path,
        mode,
        content: Content::Directory,
    };
    let file = |path, mode, content| Entry {
        path,
        mode,
        content: Content::File(content),
    };
    let mut entries = vec![
        // A new volume inherits this mode, so that `up` can write to it.
        folder("data/", 0o1777),
        folder("etc/", 0o755),
        file("etc/group", 0o644, group.as_bytes()),
        file("etc/passwd", 0o644, passwd.as_bytes()),
        folder("tmp/", 0o1777),
        folder("usr/", 0o755),
        folder("usr/bin/", 0o755),
        file(PROGRAM, 0o755, &contents.program),
    ];
    for (path, mode, bytes) in &others {
        for (slash, _) in path.match_indices('/') {
            let parent = &path[..=slash];
            if entries.iter().all(|entry| entry.path != parent) {
                entries.push(folder(parent, 0o755));
            }
        }
        entries.push(file(path.as_str(), *mode, bytes.as_slice()));
    }
    archive::tar(&entries)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read as _;

    #[test]
    fn libraries_and_documents_follow_their_folders() {
        let libraries = ["usr/lib/a.so", "usr/lib/b.so"].map(|path| (path.to_owned(), vec![1]));
        let contents = Contents {
            libraries: libraries.into(),
            documents: [("LICENSE", vec![2])].into(),
            ..Contents::default()
        };
        let layer = tar(&contents).unwrap();
        let mut archive = tar::Archive::new(layer.as_slice());
        let entries = archive.entries().unwrap().map(Result::unwrap);
        let paths = entries.map(|entry| entry.path().unwrap().display().to_string());
        let last: Vec<_> = paths.skip_while(|path| path != PROGRAM).collect();
        assert_eq!(
            last,
            [
                PROGRAM,
                "usr/lib/",
                "usr/lib/a.so",
                "usr/lib/b.so",
                "usr/share/",
                "usr/share/doc/",
                "usr/share/doc/rocketmq/",
                "usr/share/doc/rocketmq/LICENSE"
            ]
        );
    }

    #[test]
    fn the_image_holds_the_program_its_user_and_nothing_that_can_be_written_but_tmp_and_data() {
        let contents = Contents {
            program: b"program".to_vec(),
            ..Contents::default()
        };
        let layer = tar(&contents).unwrap();
        let mut archive = tar::Archive::new(layer.as_slice());
        let mut seen = Vec::new();
        for entry in archive.entries().unwrap() {
            let mut entry = entry.unwrap();
            let path = entry.path().unwrap().to_str().unwrap().to_owned();
            let header = entry.header().clone();
            assert_eq!(header.uid().unwrap(), 0, "{path}");
            assert_eq!(header.mtime().unwrap(), 0, "{path}");
            let mode = header.mode().unwrap();
            assert!(
                mode & 0o022 == 0 || path == "tmp/" || path == "data/",
                "{path} {mode:o}"
            );
            let mut text = Vec::new();
            entry.read_to_end(&mut text).unwrap();
            seen.push((path, mode, text));
        }
        let paths: Vec<&str> = seen.iter().map(|(path, _, _)| path.as_str()).collect();
        assert_eq!(
            paths,
            [
                "data/",
                "etc/",
                "etc/group",
                "etc/passwd",
                "tmp/",
                "usr/",
                "usr/bin/",
                PROGRAM
            ]
        );
        let (_, mode, text) = seen.last().unwrap();
        assert_eq!((*mode, text.as_slice()), (0o755, &b"program"[..]));
        let passwd = String::from_utf8(seen[3].2.clone()).unwrap();
        assert!(passwd.contains(":65532:65532:"), "{passwd}");
    }
}

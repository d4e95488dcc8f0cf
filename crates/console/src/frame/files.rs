//! The templates, assets and translations that are built into the binary.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    path::Path,
};

const BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

#[derive(Clone)]
pub(super) struct Files {
    texts: BTreeMap<&'static str, Cow<'static, str>>,
    /// Part of every asset's address, so that browsers may cache assets for good.
    pub(super) version: String,
}

impl Files {
    /// A debug build prefers the files in `$RMQ_CONSOLE_WEB`, so that design work needs no build.
    pub(super) fn load() -> Self {
        let folder = std::env::var_os("RMQ_CONSOLE_WEB").filter(|_| cfg!(debug_assertions));
        let edited =
            |name: &str| std::fs::read_to_string(Path::new(folder.as_ref()?).join(name)).ok();
        let texts: BTreeMap<_, _> = BUILT_IN
            .iter()
            .map(|&(name, text)| (name, edited(name).map_or(Cow::Borrowed(text), Cow::Owned)))
            .collect();
        let mut hasher = DefaultHasher::new();
        texts.hash(&mut hasher);
        Self {
            texts,
            version: format!("{:08x}", hasher.finish() as u32),
        }
    }

    /// The files in `folder`, named relative to it.
    pub(super) fn under(&self, folder: &'static str) -> impl Iterator<Item = (&'static str, &str)> {
        self.texts
            .iter()
            .filter_map(move |(name, text)| Some((name.strip_prefix(folder)?, &**text)))
    }

    pub(super) fn asset(&self, name: &str) -> Option<&str> {
        self.under("assets/")
            .find(|(known, _)| *known == name)
            .map(|(_, text)| text)
    }
}

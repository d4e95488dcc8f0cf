//! The forms that have confirmed a change, so that reloading a result does not repeat the change.
//!
//! **Invariant:** a form runs at most once. One that is too old to be remembered is refused.

use std::collections::VecDeque;

use ring::digest::{Context as Hasher, SHA256};

use super::{Context, Error, Result, guard};

const REMEMBERED_MAX: usize = 64;

/// One rendering of a form, with the values that were sent in it.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Submission {
    serial: u64,
    digest: Vec<u8>,
}

impl Submission {
    /// `None` for JSON: a script that repeats a request means to.
    pub(super) fn of(cx: &Context) -> Option<Self> {
        let serial = guard::form_serial(&cx.input)?;
        let params = cx.input.params.iter();
        let texts = params.flat_map(|(name, value)| [name.as_str(), value.as_str()]);
        let user = cx.viewer.user.as_deref().unwrap_or_default();
        let mut hasher = Hasher::new(&SHA256);
        for text in texts.chain([cx.input.uri.path(), user]) {
            hasher.update(&text.len().to_be_bytes());
            hasher.update(text.as_bytes());
        }
        Some(Self {
            serial,
            digest: hasher.finish().as_ref().to_vec(),
        })
    }
}

pub(super) struct Submissions<T> {
    recent: VecDeque<(Submission, T)>,
    /// Forms below this serial number may have been submitted and forgotten.
    known_from: u64,
}

impl<T: Clone> Submissions<T> {
    pub(super) fn new() -> Self {
        Self {
            recent: VecDeque::new(),
            known_from: 0,
        }
    }

    /// What was stored when the form was first submitted, or `None` if it is new.
    pub(super) fn find(&self, form: &Submission) -> Result<Option<T>> {
        match self.recent.iter().find(|(known, _)| known == form) {
            None if form.serial < self.known_from => Err(Error::invalid(
                "nothing was changed: this form is too old and may have been submitted before; \
                 preview the change again",
            )),
            found => Ok(found.map(|(_, result)| result.clone())),
        }
    }

    pub(super) fn insert(&mut self, form: Submission, result: T) {
        if self.recent.len() >= REMEMBERED_MAX
            && let Some((forgotten, _)) = self.recent.pop_front()
        {
            self.known_from = self.known_from.max(forgotten.serial + 1);
        }
        self.recent.push_back((form, result));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forgotten_form_is_refused_instead_of_being_taken_for_new() {
        let form = |serial| Submission {
            serial,
            digest: Vec::new(),
        };
        let mut submissions = Submissions::new();
        for serial in 0..=REMEMBERED_MAX as u64 {
            assert_eq!(submissions.find(&form(serial)).unwrap(), None);
            submissions.insert(form(serial), serial);
        }
        assert_eq!(submissions.find(&form(1)).unwrap(), Some(1));
        assert!(submissions.find(&form(0)).is_err());
    }
}

//! The templates of the world, and sets that fall back from a bad one.

use super::World;
use crate::model::{Component, PodSeen, SetSeen, Step};

/// A fallback lasts while the manifest results in the same template.
pub(super) fn kept(set: &SetSeen, revision: &str) -> Option<String> {
    let is_same = set.update_revision.as_deref() == Some(revision);
    set.fallback.clone().filter(|_| is_same)
}

impl World {
    pub(super) fn broker_template(&self) -> String {
        match &self.broker_hash {
            Some(hash) => format!("{}+{hash}", self.template),
            None => self.template.clone(),
        }
    }

    pub(super) fn has_bad_template(&self, pod: &PodSeen) -> bool {
        let template = pod.revision.as_deref().and_then(|it| it.split('+').next());
        template.is_some() && template == self.bad_template.as_deref()
    }

    pub(super) fn fall_back(&mut self, step: &Step) {
        let Step::SetFallback {
            component,
            revision,
        } = step
        else {
            return;
        };
        let set = match component {
            Component::Group(index) => &mut self.observed.groups.get_mut(index).unwrap().set,
            Component::Controllers => &mut self.observed.controllers.set,
            _ => &mut self.observed.name_servers.set,
        };
        set.as_mut().unwrap().fallback.clone_from(revision);
    }
}

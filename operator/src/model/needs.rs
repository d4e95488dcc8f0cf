//! The objects that Kubernetes must find before it can start a pod.
//!
//! **Invariant:** a need is what the pod template demands, so the manifest's own additions count like the operator's.
//! What is marked as optional is no need. Nor is a pull secret, without which a public or cached image still starts.

use k8s_openapi::api::core::v1::{Container, KeyToPath, PodSpec, Volume};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The kinds that a pod names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NeededKind {
    /// In a volume or a variable.
    Secret,
    /// In a volume or a variable.
    ConfigMap,
    /// In a volume. The pod's own claim is not one, for its StatefulSet creates that.
    PersistentVolumeClaim,
    /// The pod's identity.
    ServiceAccount,
    /// The pod's priority.
    PriorityClass,
    /// The pod's container runtime.
    RuntimeClass,
}

/// An object that a pod names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Needed {
    /// Its kind.
    pub kind: NeededKind,
    /// Its name.
    pub name: String,
}

impl fmt::Display for Needed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.kind, self.name)
    }
}

/// Why a new pod may be unable to start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Lack {
    /// The object is gone, or is being deleted.
    #[error("{0} does not exist")]
    Object(Needed),
    /// The object lacks this key.
    #[error("{0} lacks the key {1}")]
    Key(Needed, String),
    /// The API server did not respond.
    #[error("{0} cannot be read now")]
    Unread(Needed),
}

impl Lack {
    /// The object that is known to be missing or incomplete.
    pub(crate) const fn missing(&self) -> Option<&Needed> {
        match self {
            Self::Object(needed) | Self::Key(needed, _) => Some(needed),
            Self::Unread(_) => None,
        }
    }
}

/// The objects that a pod needs, each with the keys that it must have.
#[derive(Debug, Default)]
pub(crate) struct Needs(pub(crate) BTreeMap<Needed, BTreeSet<String>>);

impl Needs {
    pub(crate) fn of(pod: &PodSpec) -> Self {
        let mut needs = Self::default();
        for volume in pod.volumes.iter().flatten() {
            needs.add_volume(volume);
        }
        for container in pod.init_containers.iter().flatten().chain(&pod.containers) {
            needs.add_variables(container);
        }
        for (kind, name) in [
            (NeededKind::ServiceAccount, &pod.service_account_name),
            (NeededKind::PriorityClass, &pod.priority_class_name),
            (NeededKind::RuntimeClass, &pod.runtime_class_name),
        ] {
            if let Some(name) = name {
                needs.add(kind, name, None, []);
            }
        }
        needs
    }

    fn add<'a>(
        &mut self,
        kind: NeededKind,
        name: &str,
        optional: Option<bool>,
        keys: impl IntoIterator<Item = &'a String>,
    ) {
        if optional != Some(true) && !name.is_empty() {
            let name = name.to_owned();
            let known = self.0.entry(Needed { kind, name }).or_default();
            known.extend(keys.into_iter().cloned());
        }
    }

    fn add_volume(&mut self, volume: &Volume) {
        use NeededKind::{ConfigMap, PersistentVolumeClaim, Secret};
        if let Some(it) = &volume.secret {
            let name = it.secret_name.as_deref().unwrap_or_default();
            self.add(Secret, name, it.optional, keys(it.items.as_deref()));
        }
        if let Some(it) = &volume.config_map {
            self.add(ConfigMap, &it.name, it.optional, keys(it.items.as_deref()));
        }
        if let Some(it) = &volume.persistent_volume_claim {
            self.add(PersistentVolumeClaim, &it.claim_name, None, []);
        }
        if let Some(it) = volume
            .csi
            .iter()
            .find_map(|csi| csi.node_publish_secret_ref.as_ref())
        {
            self.add(Secret, &it.name, None, []);
        }
        for source in volume.projected.iter().flat_map(|it| &it.sources).flatten() {
            if let Some(it) = &source.secret {
                self.add(Secret, &it.name, it.optional, keys(it.items.as_deref()));
            }
            if let Some(it) = &source.config_map {
                self.add(ConfigMap, &it.name, it.optional, keys(it.items.as_deref()));
            }
        }
    }

    fn add_variables(&mut self, container: &Container) {
        use NeededKind::{ConfigMap, Secret};
        for source in container.env.iter().flatten().flat_map(|it| &it.value_from) {
            if let Some(it) = &source.secret_key_ref {
                self.add(Secret, &it.name, it.optional, [&it.key]);
            }
            if let Some(it) = &source.config_map_key_ref {
                self.add(ConfigMap, &it.name, it.optional, [&it.key]);
            }
        }
        for source in container.env_from.iter().flatten() {
            if let Some(it) = &source.secret_ref {
                self.add(Secret, &it.name, it.optional, []);
            }
            if let Some(it) = &source.config_map_ref {
                self.add(ConfigMap, &it.name, it.optional, []);
            }
        }
    }
}

fn keys(items: Option<&[KeyToPath]>) -> impl Iterator<Item = &String> {
    items.into_iter().flatten().map(|item| &item.key)
}

//! A disk as the plan sees it.
//!
//! **Invariant:** a disk that is lost is told apart from one that is not bound yet.

use super::units::{shortened, timestamp};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimStatus};
use kube::ResourceExt as _;
use rmq_operator_api::{ByteQuantity, keys::ANNOTATION_MADE_FOR};
use rmq_types::Timestamp;

/// Kubernetes lowers a request only to more than the capacity, so an expansion that is taken back leaves this excess.
const EXCESS_BYTES: u64 = 1;
/// Kubernetes sets this on a claim whose volume it has chosen itself.
const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";
/// Most characters of a driver's message.
const MESSAGE_MAX: usize = 512;

/// A PersistentVolumeClaim of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeSeen {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.uid`.
    pub uid: String,
    /// Where it stands.
    pub phase: VolumePhase,
    /// What is asked for, bytes.
    pub requested: u64,
    /// What it has, bytes; 0 until it is bound.
    pub capacity: u64,
    /// Whether its class can grow it; unknown classes cannot be asked.
    pub expandable: Option<bool>,
    /// What its driver reports of the last expansion.
    pub expansion: Expansion,
    /// Why it is not provisioned, as its latest event says.
    pub refusal: Option<String>,
    /// When it was created.
    pub created_at: Timestamp,
    /// Whether it asks for existing data: a snapshot, a clone or a chosen PersistentVolume.
    pub has_source: bool,
    /// Read only while an edit removes the class from the manifest.
    pub default_class: DefaultClass,
    /// Whether its driver picked its zone without regard to its pod. Read only during a move.
    pub has_arbitrary_zone: bool,
    /// Whether it is being deleted.
    pub deleting: bool,
    /// Whether a removal of its group has left it, and the group has not been opened since.
    pub was_given_up: bool,
    /// What it records about its member.
    pub mark: Option<super::VolumeMark>,
    /// Its StorageClass.
    pub class: Option<String>,
    /// Its PersistentVolume.
    pub volume: Option<String>,
    /// [`Self::origin`], as recorded before the claim template changed.
    pub made_for: Option<super::Storage>,
}

/// How the default StorageClass compares with that of a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DefaultClass {
    /// It is another one, or the operator may not read classes.
    #[default]
    Other,
    /// It is the same.
    Same,
    /// The API server did not respond.
    Unknown,
}

/// What a driver reports of an expansion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Expansion {
    /// Nothing holds it up.
    #[default]
    Unhindered,
    /// The device has not grown, for this reason.
    Refused(String),
    /// The device grew at this time, and its file system has yet to.
    AwaitsNode(Timestamp),
    /// The file system does not grow, for this reason.
    FailedOnNode(String),
}

impl Expansion {
    fn of(status: &PersistentVolumeClaimStatus) -> Self {
        let condition = |kind: &str| {
            let mut all = status.conditions.iter().flatten();
            all.find(|it| it.type_ == kind && it.status == "True")
        };
        let states = status.allocated_resource_statuses.as_ref();
        let state = states.and_then(|all| all.get("storage"));
        let failure = |kind: &str, infeasible: &str| {
            let message = condition(kind).and_then(|it| it.message.as_ref());
            let why = message.or(state.filter(|it| *it == infeasible))?;
            Some(shortened(why, MESSAGE_MAX))
        };
        let pending =
            condition("FileSystemResizePending").and_then(|it| it.last_transition_time.as_ref());
        if let Some(why) = failure("ControllerResizeError", "ControllerResizeInfeasible") {
            Self::Refused(why)
        } else if let Some(since) =
            pending.filter(|_| state.is_none_or(|it| it != "NodeResizeInfeasible"))
        {
            Self::AwaitsNode(timestamp(since))
        } else {
            failure("NodeResizeError", "NodeResizeInfeasible")
                .map_or(Self::Unhindered, Self::FailedOnNode)
        }
    }
}

/// Where a disk stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum VolumePhase {
    /// Not bound yet.
    #[default]
    Pending,
    /// In use or ready for it.
    Bound,
    /// Its volume is gone.
    Lost,
}

impl VolumeSeen {
    /// What the object itself says.
    #[must_use]
    pub fn of(claim: &PersistentVolumeClaim) -> Self {
        let bytes = |text: Option<&String>| {
            text.and_then(|text| ByteQuantity::parse(text).ok())
                .map_or(0, |quantity| quantity.bytes())
        };
        let spec = claim.spec.as_ref();
        let made_for = claim.annotations().get(ANNOTATION_MADE_FOR);
        let requests = spec
            .and_then(|spec| spec.resources.as_ref())
            .and_then(|resources| resources.requests.as_ref());
        let status = claim.status.as_ref();
        Self {
            name: claim.metadata.name.clone().unwrap_or_default(),
            uid: claim.metadata.uid.clone().unwrap_or_default(),
            phase: match status.and_then(|s| s.phase.as_deref()) {
                Some("Bound") => VolumePhase::Bound,
                Some("Lost") => VolumePhase::Lost,
                _ => VolumePhase::Pending,
            },
            requested: bytes(requests.and_then(|r| r.get("storage")).map(|q| &q.0)),
            capacity: bytes(
                status
                    .and_then(|s| s.capacity.as_ref())
                    .and_then(|c| c.get("storage"))
                    .map(|q| &q.0),
            ),
            expandable: None,
            expansion: status.map(Expansion::of).unwrap_or_default(),
            refusal: None,
            created_at: claim
                .creation_timestamp()
                .as_ref()
                .map(timestamp)
                .unwrap_or_default(),
            has_source: spec.is_some_and(|it| {
                it.data_source.is_some()
                    || it.data_source_ref.is_some()
                    || it.selector.is_some()
                    || (it.volume_name.is_some()
                        && !claim.annotations().contains_key(BOUND_BY_CONTROLLER))
            }),
            default_class: DefaultClass::Other,
            has_arbitrary_zone: false,
            deleting: claim.metadata.deletion_timestamp.is_some(),
            was_given_up: false,
            mark: super::VolumeMark::of(claim),
            class: spec.and_then(|it| it.storage_class_name.clone()),
            volume: spec.and_then(|it| it.volume_name.clone()),
            made_for: made_for.and_then(|text| serde_json::from_str(text).ok()),
        }
    }

    /// Whether it is not bound yet, but will hold data when it is, as after a restore.
    pub(crate) fn awaits_data(&self) -> bool {
        self.phase == VolumePhase::Pending && (self.has_source || self.volume.is_some())
    }

    /// Whether it still grows to what is asked for.
    #[must_use]
    pub const fn is_growing(&self) -> bool {
        self.capacity > 0 && self.lowest_request() < self.requested
    }

    pub(crate) fn is_of(&self, pod: &super::PodSeen) -> bool {
        self.name.strip_prefix("data-") == Some(&pod.name)
    }

    /// The least to which Kubernetes lets its request be lowered.
    pub(crate) const fn lowest_request(&self) -> u64 {
        self.capacity.saturating_add(EXCESS_BYTES)
    }

    /// Whether it can still have this size, because the driver has refused a larger one.
    pub(crate) const fn can_lower_to(&self, bytes: u64) -> bool {
        self.is_growing()
            && self.capacity <= bytes
            && matches!(self.expansion, Expansion::Refused(_))
    }

    /// Whether an edit has lowered the size below its request.
    pub(crate) fn requests_too_much(
        &self,
        origin: &super::Storage,
        wanted: &super::Storage,
    ) -> bool {
        origin.bytes.min(self.requested) > wanted.bytes.saturating_add(EXCESS_BYTES)
    }
}

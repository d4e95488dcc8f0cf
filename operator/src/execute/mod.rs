//! Takes the steps of a plan. [`Executor::run`] is the entry, and `take` has the code of each step.
//!
//! **Invariant:** every step may be taken twice, by two operators, or on top of a step that was cut
//! off anywhere: deletions name a UID, labels name an epoch, and what was sent is read back before
//! it counts. A step that cannot be taken is reported, and the next reconcile decides again.

pub(crate) mod events;
mod fallback;
mod finalize;
mod mastership;
mod objects;
mod run;
pub(crate) mod security;
mod shared_folder;
mod teams;
mod upkeep;
mod users;
mod volumes;

pub(crate) use run::Execution;

use crate::build::Kind;
use crate::build::config::{READ_ONLY, READ_WRITE, SHUT};
use crate::guard::Refusal;
use crate::live::addresses::broker_address;
use crate::live::kept_volumes::Contents;
use crate::live::objects::ClusterHandle;
use crate::live::secret::SecretError;
use crate::model::observed::{GroupSeen, KEY_NAME_SERVERS, KEY_PERMISSION};
use crate::model::{Component, Desired, Observed, Step};
use crate::runtime::context::{Context, ReconcileError};
use kube::ResourceExt as _;
use kube::api::PropagationPolicy;
use rmq_admin::{AdminClient, AskError, ConfigMap, ControllerError};
use rmq_operator_api::keys::{ANNOTATION_ROLE_EPOCH, LABEL_IN_SYNC, LABEL_READABLE, LABEL_ROLE};
use rmq_operator_api::{DrainPhase, DrainStatus};
use rmq_types::{BrokerName, Clock as _, ClusterName, NameError, SystemClock};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

/// For so long a new controller may copy what the others have; it is asked for again after it.
const MEMBERS_WITHIN: Duration = Duration::from_secs(5);

/// Why a step was not taken.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StepError {
    /// The guard.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A Secret cannot be provided.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// The API server.
    #[error(transparent)]
    Reconcile(#[from] ReconcileError),
    /// A broker or NameServer.
    #[error(transparent)]
    Ask(#[from] AskError),
    /// A part that must be asked is not there.
    #[error("{0}")]
    NotThere(String),
    /// What was sent is not in force.
    #[error("{address} reports that {key} is {found} after it was set to {wanted:?}")]
    NotTaken {
        /// Who was asked.
        address: String,
        /// The key.
        key: String,
        /// What was sent.
        wanted: String,
        /// What it says.
        found: String,
    },
    /// The controllers.
    #[error(transparent)]
    Controllers(#[from] ControllerError),
    /// Mastership was not moved, or not to the end.
    #[error("{0}")]
    Switchover(String),
    /// A group did not take a change of its users.
    #[error("{0}")]
    Users(String),
    /// An old volume cannot be kept.
    #[error(
        "cannot retain PersistentVolume {0}: set the operator's chart values rbac.readNodes and rbac.retainVolumes, or set brokers.storage.retainPolicy to Delete: {1}"
    )]
    Retain(String, String),
    /// A name of the manifest is none of RocketMQ.
    #[error(transparent)]
    Name(#[from] NameError),
}

/// Takes steps for one cluster.
#[derive(Clone, Copy)]
pub(crate) struct Executor<'a> {
    handle: ClusterHandle<'a>,
    desired: &'a Desired,
    observed: &'a Observed,
}

impl<'a> Executor<'a> {
    pub(crate) fn new(
        handle: ClusterHandle<'a>,
        desired: &'a Desired,
        observed: &'a Observed,
    ) -> Self {
        Self {
            handle,
            desired,
            observed,
        }
    }

    fn context(&self) -> &'a Context {
        self.handle.context
    }

    fn admin(&self) -> AdminClient {
        self.handle.admin()
    }

    /// Takes one step.
    async fn take(&self, step: &Step) -> Result<(), StepError> {
        let handle = self.handle;
        match step {
            Step::AddFinalizer => Ok(finalize::add(self.context(), handle.cluster).await?),
            Step::RemoveFinalizer => {
                finalize::release(self.context(), handle.cluster).await?;
                self.context().forget(handle.cluster);
                Ok(())
            }
            Step::ApplySecrets => Box::pin(self.apply_secrets()).await,
            Step::SetSecurityStage(stage) => Box::pin(self.set_security_stage(*stage)).await,
            Step::Upkeep(upkeep) => Box::pin(self.upkeep(upkeep)).await,
            Step::Apply { component } => {
                let drain = matches!(component, Component::Group(index)
                    if !self.desired.groups.contains_key(index));
                handle.apply(*component, drain).await?;
                Ok(())
            }
            Step::PushNameServerConfig { address, keys } => {
                self.push_name_server(address, keys).await
            }
            Step::PushBrokerConfig {
                group,
                ordinal,
                keys,
            } => self.push_config(*group, *ordinal, keys).await,
            Step::PushControllerConfig { keys } => self.push_controllers(keys).await,
            Step::AddController { ordinal } => {
                let address = handle.build().names().controller_address(*ordinal);
                let id = format!("n{ordinal}");
                let added = self.controllers().add(&id, &address, MEMBERS_WITHIN).await;
                Ok(added?)
            }
            Step::RemoveController { ordinal } => {
                let id = format!("n{ordinal}");
                Ok(self.controllers().remove(&id, MEMBERS_WITHIN).await?)
            }
            Step::ShrinkControllers { replicas } => self.shrink_controllers(*replicas).await,
            Step::SwitchOver { group, ordinal, .. } => self.switch_over(*group, *ordinal).await,
            Step::ForceMaster {
                group,
                ordinal,
                epoch,
                ..
            } => self.force_master(*group, *ordinal, *epoch).await,
            Step::ForgetMember { group, broker_id } => {
                let name = self.broker_name(*group)?;
                Ok(self.controllers().forget(&name, &[*broker_id]).await?)
            }
            Step::CopyMetadata { from, to } => self.copy_metadata(*from, *to).await,
            Step::OpenGroup { group, ordinal } => self.open(*group, *ordinal).await,
            Step::CloseGroup { group, ordinal } => self.permit(*group, *ordinal, READ_ONLY).await,
            Step::FencePod { .. } => self.fence(step).await,
            Step::LabelPod { .. } => self.label(step).await,
            Step::RestartPod { pod, uid, .. } => self.delete(Kind::Pod, pod, uid).await,
            Step::RemovePod { pod, .. } => self.delete(Kind::Pod, &pod.name, &pod.uid).await,
            Step::GrowVolume {
                component,
                claim,
                bytes,
            } => self.grow(*component, claim, *bytes).await,
            Step::RecreateSet { component, uid } => self.recreate_set(*component, uid).await,
            Step::SetFallback {
                component,
                revision,
            } => Box::pin(self.set_fallback(*component, revision.as_deref())).await,
            Step::ReplaceVolume {
                group,
                ordinal,
                claim,
                pod,
            } => {
                self.replace_volume(*group, *ordinal, claim.as_ref(), pod.as_ref())
                    .await
            }
            Step::ReplaceServer {
                component,
                claim,
                pod,
            } => Box::pin(self.replace_server(*component, claim.as_ref(), pod)).await,
            Step::RefillNameServers => self.refill_name_servers(None).await,
            Step::SetTemporary { group, phase } => self.set_temporary(*group, *phase).await,
            Step::MarkVolume { claim, mark, .. } => self.mark_volume(claim, *mark).await,
            Step::MarkDrained { group } => self.mark_drained(*group).await,
            Step::StopGroup { group, uid } => self.stop_group(*group, uid).await,
            Step::Unregister {
                group,
                broker_name,
                from,
            } => self.unregister(*group, broker_name, from).await,
            Step::DeleteVolume { group, claim, uid } => {
                self.delete_volume(*group, claim, uid).await
            }
            Step::DeleteOwnVolume { claim, uid } => {
                self.delete(Kind::PersistentVolumeClaim, claim, uid).await
            }
            Step::RemoveGroup { group } => self.remove(*group).await,
        }
    }

    async fn shrink_controllers(&self, replicas: i32) -> Result<(), StepError> {
        let cluster = &mut self.handle.cluster.clone();
        cluster.spec.controller.get_or_insert_default().replicas = replicas;
        let smaller = ClusterHandle {
            cluster,
            ..self.handle
        };
        smaller.apply(Component::Controllers, false).await?;
        Ok(())
    }

    async fn delete(&self, kind: Kind, name: &str, uid: &str) -> Result<(), StepError> {
        self.delete_with(kind, name, uid, PropagationPolicy::Background)
            .await
    }

    async fn delete_with(
        &self,
        kind: Kind,
        name: &str,
        uid: &str,
        how: PropagationPolicy,
    ) -> Result<(), StepError> {
        let writer = &self.context().writer;
        let namespace = self.handle.namespace();
        writer.delete(namespace, kind, name, uid, how).await?;
        self.context().metrics.wrote(&kind.to_string());
        Ok(())
    }

    /// Where the broker of a pod listens now.
    fn broker_address(&self, group: i32, ordinal: i32) -> Result<String, StepError> {
        let build = self.handle.build();
        let name = build.names().broker_pod(group, ordinal);
        let pod = self.handle.pod(&name).map_err(StepError::NotThere)?;
        broker_address(&pod).map_err(|reason| StepError::NotThere(format!("pod {name}: {reason}")))
    }

    fn name_server(&self, name: &str) -> Result<String, StepError> {
        self.handle
            .name_server_address(name)
            .map_err(|reason| StepError::NotThere(format!("NameServer {name}: {reason}")))
    }

    async fn push_broker(
        &self,
        group: i32,
        ordinal: i32,
        keys: &ConfigMap,
    ) -> Result<(), StepError> {
        let address = self.broker_address(group, ordinal)?;
        let admin = self.admin();
        admin.set_broker_config(&address, keys).await?;
        read_back(&address, keys, &admin.broker_config(&address).await?)
    }

    /// Sends keys; those that the broker refuses are remembered one by one.
    async fn push_config(
        &self,
        group: i32,
        ordinal: i32,
        keys: &ConfigMap,
    ) -> Result<(), StepError> {
        let refused = match self.push_broker(group, ordinal, keys).await {
            Err(StepError::Ask(error)) if error.code().is_some() => error,
            other => return other,
        };
        let pod = self.handle.build().names().broker_pod(group, ordinal);
        let uid = self
            .observed
            .groups
            .get(&group)
            .and_then(|seen| seen.pod(ordinal))
            .map(|pod| pod.uid.clone())
            .unwrap_or_default();
        let mut last = refused;
        for (key, value) in keys {
            let one = BTreeMap::from([(key.clone(), value.clone())]);
            match self.push_broker(group, ordinal, &one).await {
                Err(StepError::Ask(error)) if error.code().is_some() => {
                    tracing::warn!(pod, key, %error, "configuration key rejected");
                    self.context().reject(&uid, key, value);
                    last = error;
                }
                other => other?,
            }
        }
        Err(last.into())
    }

    async fn push_controllers(&self, keys: &ConfigMap) -> Result<(), StepError> {
        let controllers = self.controllers();
        controllers.set_config(keys).await?;
        read_back("the controllers", keys, &controllers.config().await?)
    }

    async fn push_name_server(&self, address: &str, keys: &ConfigMap) -> Result<(), StepError> {
        let admin = self.admin();
        let at = self.name_server(address)?;
        admin.set_name_server_config(&at, keys).await?;
        read_back(address, keys, &admin.name_server_config(&at).await?)
    }

    async fn permit(&self, group: i32, ordinal: i32, value: &str) -> Result<(), StepError> {
        let keys = BTreeMap::from([(KEY_PERMISSION.to_owned(), value.to_owned())]);
        self.push_broker(group, ordinal, &keys).await
    }

    /// Its status says so first: closed again or silent, a group looks like one that never took a message and
    /// needs no drain.
    async fn open(&self, group: i32, ordinal: i32) -> Result<(), StepError> {
        let is_added =
            self.observed.groups.get(&group).is_some_and(|seen| {
                !seen.opened && !seen.follows() && seen.master() == Some(ordinal)
            });
        if is_added && self.observed.opened_once() {
            let master = self.broker_address(group, ordinal)?;
            Box::pin(users::seed(self.handle, &master))
                .await
                .map_err(StepError::Users)?;
            Box::pin(self.copy_quotas(&master)).await?;
        }
        if let Some(object) = self.handle.group(group) {
            let mut status = object.status.clone().unwrap_or_default();
            status.opened = true;
            // Another removal must not go on from what an earlier one had found.
            status.drain = None;
            self.context()
                .write_status(&object, object.status.as_ref(), &status)
                .await?;
        }
        Box::pin(self.take_volumes_back(group)).await?;
        self.permit(group, ordinal, READ_WRITE).await
    }

    /// Gives a new group the quotas of one that serves, so that those set with the CLI hold there too.
    async fn copy_quotas(&self, master: &str) -> Result<(), StepError> {
        let mut serving =
            (self.observed.groups.iter()).filter(|(_, it)| it.opened && !it.follows());
        if let Some((group, ordinal)) = serving.find_map(|(index, it)| Some((*index, it.master()?)))
        {
            let source = self.broker_address(group, ordinal)?;
            self.admin().copy_quotas(&source, master).await?;
        }
        Ok(())
    }

    /// A broker that knows no NameServer leaves those that have it, and clients go to other members when
    /// they ask for routes again. Where there is no other, they would keep the last route they had.
    async fn fence(&self, step: &Step) -> Result<(), StepError> {
        let Step::FencePod {
            group,
            ordinal,
            alone,
            ..
        } = step
        else {
            return Ok(());
        };
        if *alone {
            return self.permit(*group, *ordinal, SHUT).await;
        }
        let keys = BTreeMap::from([(KEY_NAME_SERVERS.to_owned(), String::new())]);
        self.push_broker(*group, *ordinal, &keys).await
    }

    async fn copy_metadata(&self, from: i32, to: i32) -> Result<(), StepError> {
        let admin = self.admin();
        let cluster = self.handle.cluster.cluster_name();
        let of = |group: i32| -> Result<_, StepError> {
            let master = self.observed.groups.get(&group).and_then(GroupSeen::master);
            let ordinal = master.ok_or_else(|| {
                StepError::NotThere(format!("group {group} has no master that responds"))
            })?;
            let name = self.handle.build().names().broker_name(group);
            Ok((self.broker_address(group, ordinal)?, name))
        };
        let ((source, source_name), (target, target_name)) = (of(from)?, of(to)?);
        let (all, has) = tokio::try_join!(
            admin.metadata(&source, cluster, &source_name),
            admin.metadata(&target, cluster, &target_name)
        )?;
        let mut all = all.shared(&crate::live::topics::placed(
            self.context(),
            self.handle.cluster,
        ));
        if (self.observed.groups.get(&to)).is_some_and(GroupSeen::has_own_settings) {
            all = all.missing_in(&has);
        }
        let copied = admin.copy_metadata(&target, &has, &all).await?;
        tracing::info!(from, to, copied, "copied topics and consumer groups");
        Ok(())
    }

    async fn label(&self, step: &Step) -> Result<(), StepError> {
        let Step::LabelPod {
            pod,
            uid,
            role,
            in_sync,
            readable,
            epoch,
            ..
        } = step
        else {
            return Ok(());
        };
        let labels = json!({
            LABEL_ROLE: role,
            LABEL_IN_SYNC: in_sync.to_string(),
            LABEL_READABLE: readable.to_string(),
        });
        let annotations = json!({ANNOTATION_ROLE_EPOCH: epoch.to_string()});
        let context = self.context();
        context
            .writer
            .label_role(self.handle.namespace(), pod, uid, labels, annotations)
            .await?;
        context.metrics.wrote("Pod");
        Ok(())
    }

    async fn unregister(
        &self,
        group: i32,
        broker_name: &str,
        from: &[String],
    ) -> Result<(), StepError> {
        let admin = self.admin();
        let cluster = ClusterName::parse(self.handle.cluster.cluster_name())?;
        let broker = BrokerName::parse(broker_name)?;
        tracing::info!(group, broker_name, "unregistering the group");
        for address in from {
            let address = &self.name_server(address)?;
            let info = admin.cluster_info_at(address).await?;
            let members = info.broker_addr_table.get(broker_name);
            for (id, at) in members.into_iter().flat_map(|data| &data.broker_addrs) {
                admin
                    .unregister_broker(address, &cluster, &broker, (*id, at))
                    .await?;
            }
        }
        Ok(())
    }

    /// Before anything of a group goes, its status says so: whoever looks next goes on from there.
    async fn mark_drained(&self, group: i32) -> Result<(), StepError> {
        let Some(object) = self.handle.group(group) else {
            return Ok(());
        };
        let mut status = object.status.clone().unwrap_or_default();
        let since = status.drain.as_ref().map(|drain| drain.since.clone());

        status.drain = Some(DrainStatus {
            phase: DrainPhase::Drained,
            since: since.unwrap_or_else(|| crate::model::units::time(SystemClock.now())),
            closed_at: status.drain.and_then(|drain| drain.closed_at),
            remaining_messages: Some(0),
            slowest_group: None,
            waiting_for: None,
        });
        self.context()
            .write_status(&object, object.status.as_ref(), &status)
            .await?;
        Ok(())
    }

    /// Everything of a group belongs to its `BrokerGroup` and is collected after it. Without its disks
    /// the controllers must forget it too: members with new ones could never be elected.
    async fn remove(&self, group: i32) -> Result<(), StepError> {
        let Some(object) = self.handle.group(group) else {
            return Ok(());
        };
        let ruled = object
            .status
            .as_ref()
            .is_some_and(|status| status.epoch > 0);
        if ruled && self.desired.scale_in.delete_volumes {
            let name = self.broker_name(group)?;
            let controllers = self.controllers();
            let known = controllers.groups(std::slice::from_ref(&name)).await?;
            if known.contains_key(name.as_str()) {
                controllers.forget(&name, &[]).await?;
            }
        }
        let contents = match self.observed.groups.get(&group) {
            Some(seen) if seen.is_marked_drained() || seen.is_unused() => Contents::Drained,
            _ => Contents::DrainSkipped,
        };
        Box::pin(volumes::mark(self.handle, group, contents)).await?;
        let uid = object.uid().unwrap_or_default();
        self.delete(Kind::BrokerGroup, &object.name_any(), &uid)
            .await
    }
}

fn read_back(address: &str, wanted: &ConfigMap, found: &ConfigMap) -> Result<(), StepError> {
    for (key, value) in wanted {
        let now = found.get(key);
        if now.map(|now| now.trim()) != Some(value.trim()) {
            return Err(StepError::NotTaken {
                address: address.to_owned(),
                key: key.clone(),
                wanted: value.clone(),
                found: now.map_or_else(|| "unset".to_owned(), |now| format!("{now:?}")),
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_is_not_in_force_afterwards_is_told() {
        let map = |value: &str| ConfigMap::from([("k".to_owned(), value.to_owned())]);
        assert!(read_back("a:1", &map("1"), &map(" 1")).is_ok());
        let error = read_back("a:1", &map("1"), &map("2")).unwrap_err();
        assert!(error.to_string().contains("k is \"2\" after"), "{error}");
        assert!(read_back("a:1", &map("1"), &ConfigMap::new()).is_err());
    }
}

//! The steps that replace volumes and claim templates.
//!
//! **Invariant:** whatever must outlive a deletion is written before it, so each step can be cut off and repeated.

use super::{Executor, StepError, shared_folder};
use crate::build::{HTTP_PORT_NAME, Kind};
use crate::live::addresses::named;
use crate::live::kept_volumes::{Contents, claims};
use crate::live::objects::ClusterHandle;
use crate::model::{
    Component, DefaultClass, ObjectId, Storage, TemporaryPhase, VolumeMark, VolumeSeen,
};
use crate::observe::page;
use crate::runtime::context::ReconcileError;
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::api::{Api, Patch, PatchParams, PropagationPolicy};
use kube::{Resource as _, ResourceExt as _};
use rmq_operator_api::keys::{
    ANNOTATION_DRAINED, ANNOTATION_MADE_FOR, ANNOTATION_REPLACED_POD, ANNOTATION_SHARED_FOLDER,
    ANNOTATION_TEMPORARY, ANNOTATION_VOLUME_USE,
};
use rmq_operator_api::{ByteQuantity, EventReason};
use serde_json::json;

type Done = Result<(), StepError>;

impl Executor<'_> {
    async fn annotate(&self, kind: Kind, name: &str, key: &str, value: Option<String>) -> Done {
        let context = self.handle.context;
        let namespace = self.handle.namespace();
        let patch = json!({"metadata": {"annotations": {key: value}}});
        context.writer.merge(namespace, kind, name, &patch).await?;
        context.metrics.wrote(&kind.to_string());
        Ok(())
    }

    pub(super) async fn mark_volume(&self, claim: &ObjectId, mark: Option<VolumeMark>) -> Done {
        let kind = Kind::PersistentVolumeClaim;
        let text = mark.map(|mark| mark.as_str().to_owned());
        self.annotate(kind, &claim.name, ANNOTATION_VOLUME_USE, text)
            .await
    }

    pub(super) async fn set_temporary(&self, group: i32, to: Option<TemporaryPhase>) -> Done {
        let name = self.handle.build().names().group(group);
        let text = to.map(|phase| json!(phase).to_string());
        self.annotate(Kind::BrokerGroup, &name, ANNOTATION_TEMPORARY, text)
            .await
    }

    pub(super) async fn grow(&self, component: Component, claim: &str, bytes: u64) -> Done {
        let size = ByteQuantity::of(bytes).to_string();
        let mut patch = json!({"spec": {"resources": {"requests": {"storage": size}}}});
        let volume = self.observed.volumes().find(|volume| volume.name == claim);
        let set = component.set(self.observed);
        if let Some((volume, wanted)) = volume.zip(self.desired.storage(component))
            && let Some(origin) = volume.origin_after_request(set, wanted, bytes)
        {
            patch["metadata"] =
                json!({"annotations": {ANNOTATION_MADE_FOR: json!(origin).to_string()}});
        }
        let context = self.handle.context;
        let kind = Kind::PersistentVolumeClaim;
        context
            .writer
            .merge(self.handle.namespace(), kind, claim, &patch)
            .await?;
        context.metrics.wrote(&kind.to_string());
        Ok(())
    }

    pub(super) async fn recreate_set(&self, component: Component, uid: &str) -> Done {
        let name = self.handle.set_name(component);
        for volume in self.volumes_of(&name) {
            self.carry_origin_over(component, volume).await?;
        }
        self.delete_with(Kind::StatefulSet, &name, uid, PropagationPolicy::Orphan)
            .await
    }

    /// Kept volumes record their claim template, because the manifest may have another when the group returns.
    pub(super) async fn stop_group(&self, group: i32, uid: &str) -> Done {
        let component = Component::Group(group);
        let name = self.handle.set_name(component);
        let set = component.set(self.observed);
        if let Some(set) = set.filter(|_| !self.desired.scale_in.delete_volumes) {
            for volume in self.volumes_of(&name) {
                self.record_origin(volume, &volume.origin(set)).await?;
            }
        }
        self.delete(Kind::StatefulSet, &name, uid).await
    }

    /// Marks the volumes of a group as undrained. Those that a removal has left get the origin that they would have had
    /// if the group had stayed through the edits since.
    pub(super) async fn take_volumes_back(&self, group: i32) -> Done {
        let component = Component::Group(group);
        for volume in self.volumes_of(&self.handle.set_name(component)) {
            if volume.was_given_up && volume.made_for.is_some() {
                self.carry_origin_over(component, volume).await?;
            }
        }
        Ok(mark(self.handle, group, Contents::Undrained).await?)
    }

    fn volumes_of(&self, set: &str) -> Vec<&VolumeSeen> {
        let prefix = format!("data-{set}-");
        let all = self.observed.volumes();
        all.filter(|it| it.name.starts_with(&prefix)).collect()
    }

    /// Records what a volume was made for, now that the manifest's claim template takes effect.
    async fn carry_origin_over(&self, component: Component, volume: &VolumeSeen) -> Done {
        if volume.default_class == DefaultClass::Unknown {
            let why = format!("the StorageClass of volume {} cannot be read", volume.name);
            return Err(StepError::NotThere(why));
        }
        let set = component.set(self.observed);
        match set.zip(self.desired.storage(component)) {
            Some((set, wanted)) => {
                self.record_origin(volume, &volume.next_origin(set, wanted))
                    .await
            }
            None => Ok(()),
        }
    }

    async fn record_origin(&self, volume: &VolumeSeen, origin: &Storage) -> Done {
        let kind = Kind::PersistentVolumeClaim;
        let text = Some(json!(origin).to_string());
        self.annotate(kind, &volume.name, ANNOTATION_MADE_FOR, text)
            .await
    }

    pub(super) async fn replace_volume(
        &self,
        group: i32,
        ordinal: i32,
        claim: Option<&ObjectId>,
        pod: Option<&ObjectId>,
    ) -> Done {
        let seen = self.observed.groups.get(&group);
        if let Some((seen, wanted)) = seen.zip(self.desired.groups.get(&group))
            && seen
                .pod(ordinal)
                .is_some_and(|member| !member.replace_asked && seen.must_move(member, wanted))
        {
            self.retain(seen.volumes.get(&ordinal)).await?;
        }
        self.discard(
            claim,
            pod,
            seen.is_some_and(|seen| seen.is_abandoned(ordinal)),
        )
        .await
    }

    pub(super) async fn delete_volume(&self, group: i32, claim: &str, uid: &str) -> Done {
        let seen = self.observed.groups.get(&group);
        if !self.desired.is_let_go() && seen.is_some_and(|seen| !seen.is_scratch(uid)) {
            let volume = self.observed.volumes().find(|volume| volume.uid == uid);
            self.retain(volume).await?;
        }
        self.delete(Kind::PersistentVolumeClaim, claim, uid).await
    }

    /// The new claim needs the name of the old one, so `retainPolicy` can keep only the PersistentVolume.
    async fn retain(&self, claim: Option<&VolumeSeen>) -> Done {
        let name = claim.and_then(|claim| claim.volume.as_ref());
        let Some(name) = name.filter(|_| !self.desired.scale_in.delete_volumes) else {
            return Ok(());
        };
        let api: Api<PersistentVolume> = Api::all(self.handle.context.client.clone());
        let failed = |error: kube::Error| StepError::Retain(name.clone(), error.to_string());
        let warning = shared_folder::warning(&Box::pin(api.get(name)).await.map_err(failed)?);
        let mut patch = json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}});
        if let Some(text) = &warning {
            patch["metadata"] = json!({"annotations": {ANNOTATION_SHARED_FOLDER: text}});
        }
        let patch = Patch::Merge(patch);
        let patched = Box::pin(api.patch_metadata(name, &PatchParams::default(), &patch)).await;
        patched.map_err(failed)?;
        if let Some(text) = &warning {
            let cluster = self.handle.cluster.object_ref(&());
            let events = &self.handle.context.events;
            Box::pin(events.tell(&cluster, EventReason::VolumeSharesFolder, text)).await;
        }
        Ok(())
    }

    async fn discard(
        &self,
        claim: Option<&ObjectId>,
        pod: Option<&ObjectId>,
        by_force: bool,
    ) -> Done {
        if let Some(ObjectId { name, uid }) = claim {
            self.delete(Kind::PersistentVolumeClaim, name, uid).await?;
        }
        let Some(ObjectId { name, uid }) = pod else {
            return Ok(());
        };
        if !by_force {
            return self.delete(Kind::Pod, name, uid).await;
        }
        let writer = &self.handle.context.writer;
        let namespace = self.handle.namespace();
        writer.force_delete_pod(namespace, name, uid).await?;
        self.handle.context.metrics.wrote("Pod");
        Ok(())
    }

    pub(super) async fn replace_server(
        &self,
        component: Component,
        claim: Option<&ObjectId>,
        pod: &ObjectId,
    ) -> Done {
        let ObjectId { name, uid } = pod;
        let mut all = self
            .observed
            .controllers
            .pods
            .iter()
            .chain(&self.observed.name_servers.pods);
        let seen = all.find(|server| server.uid == *uid);
        if component == Component::NameServers {
            self.refill_name_servers(Some(uid.clone())).await?;
        } else if seen.is_some_and(|server| server.ready) {
            // The controller that was replaced last is ready before it has caught up.
            let page = self
                .handle
                .pod(name)
                .and_then(|pod| named(&pod, HTTP_PORT_NAME));
            if !page::risks(&page.map_err(StepError::NotThere)?)
                .await
                .is_empty()
            {
                return Err(StepError::NotThere(format!(
                    "the other controllers cannot do without {name} yet"
                )));
            }
        }
        self.discard(
            claim,
            Some(pod),
            seen.is_some_and(|server| server.lost_node.is_some()),
        )
        .await
    }

    /// Shares the KV entries, and records the pod after whose replacement that is due again.
    pub(super) async fn refill_name_servers(&self, replaced: Option<String>) -> Done {
        let views = self.observed.name_servers.views.iter();
        let running = views.filter(|(_, view)| view.known().is_some());
        let addresses: Vec<String> = running
            .flat_map(|(name, _)| self.handle.name_server_address(name))
            .collect();
        self.admin().share_kv(&addresses).await?;
        let service = self.handle.build().names().name_server();
        self.annotate(Kind::Service, &service, ANNOTATION_REPLACED_POD, replaced)
            .await
    }
}

/// Records on every volume of a group whether it is drained.
pub(super) async fn mark(
    handle: ClusterHandle<'_>,
    group: i32,
    contents: Contents,
) -> Result<(), ReconcileError> {
    let context = handle.context;
    let value = contents.as_str();
    for (index, claim) in claims(handle) {
        if index == group && Contents::of(&claim) != Some(contents) {
            let patch = json!({"metadata": {"annotations": {ANNOTATION_DRAINED: value}}});
            let (kind, name) = (Kind::PersistentVolumeClaim, claim.name_any());
            (context
                .writer
                .merge(handle.namespace(), kind, &name, &patch))
            .await?;
            context.metrics.wrote("PersistentVolumeClaim");
        }
    }
    Ok(())
}

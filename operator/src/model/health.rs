//! Members that run and are stalled or slow.
//!
//! **Invariant:** all of it comes from the controllers, because such a member may not respond.

use super::GroupSeen;
use rmq_operator_api::BrokerGroupStatus;
use rmq_types::Timestamp;
use rmq_types::health::{Impairment, ImpairmentKind};

impl GroupSeen {
    /// Finds the ids of the brokers that do not respond, from the address that each ordinal advertises.
    pub(crate) fn identify_silent<'a>(&mut self, addresses: impl Iterator<Item = (i32, &'a str)>) {
        let silent = addresses.filter(|(ordinal, _)| self.broker(*ordinal).is_none());
        let id_at = |address| self.sync.as_ref()?.id_at(address);
        self.silent_ids = silent
            .filter_map(|(ordinal, address)| Some((ordinal, id_at(address)?)))
            .collect();
    }

    /// Keeps the times that `status` shows until they have doubled or halved. They differ in every reconcile, and
    /// each write of the status would start the next one.
    pub(crate) fn steady_impairments(&mut self, status: &BrokerGroupStatus) {
        for member in &status.members {
            let shown = member.log.as_ref().and_then(|log| log.impairment.as_ref());
            if let Some((shown, fresh)) = shown.zip(self.impairment_mut(member.ordinal)) {
                let millis = shown.millis.unsigned_abs();
                let is_close = millis.abs_diff(fresh.millis) < millis.min(fresh.millis);
                if is_close && shown.kind == fresh.kind.name() {
                    fresh.millis = millis;
                }
            }
        }
    }

    fn impairment_mut(&mut self, ordinal: i32) -> Option<&mut Impairment> {
        let id = self.member_id(ordinal)?;
        let member = self.sync.as_mut()?.members.get_mut(&id)?;
        member.log.as_mut()?.impairment.as_mut()
    }

    /// The id of member `ordinal`, whether or not it responds.
    #[must_use]
    pub fn member_id(&self, ordinal: i32) -> Option<i64> {
        let own = self.broker(ordinal).map(|broker| broker.broker_id);
        own.or_else(|| self.silent_ids.get(&ordinal).copied())
    }

    /// The ordinal of the controllers' master, whether or not it responds.
    #[must_use]
    pub fn elected(&self) -> Option<i32> {
        let master = self.sync.as_ref()?.master?;
        let mut ordinals = self.pods.iter().map(|pod| pod.ordinal);
        ordinals.find(|ordinal| self.member_id(*ordinal) == Some(master))
    }

    /// Why member `ordinal` does not work well.
    #[must_use]
    pub fn impairment(&self, ordinal: i32) -> Option<Impairment> {
        let members = &self.sync.as_ref()?.members;
        members.get(&self.member_id(ordinal)?)?.log?.impairment
    }

    /// That impairment for people, with the pod's name.
    #[must_use]
    pub fn culprit(&self, ordinal: i32) -> Option<String> {
        Some(self.impairment(ordinal)?.describe(&self.pod(ordinal)?.name))
    }

    /// Whether the volume of member `ordinal` hangs.
    #[must_use]
    pub fn is_hung(&self, ordinal: i32) -> bool {
        self.impairment(ordinal)
            .is_some_and(|it| it.kind == ImpairmentKind::HungVolume)
    }

    /// The ordinal of a master whose volume hangs. The controllers can replace it without its help.
    #[must_use]
    pub fn hung_master(&self) -> Option<i32> {
        self.elected().filter(|ordinal| self.is_hung(*ordinal))
    }

    /// When the member's last time as master ended, if slowness ended it. Without a master's load it may look healthy.
    #[must_use]
    pub fn left_for_slowness_at(&self, ordinal: i32) -> Option<Timestamp> {
        let id = self.member_id(ordinal)?;
        let elections = &self.sync.as_ref()?.elections;
        let won = elections.iter().rposition(|it| it.master == Some(id))?;
        let next = elections.get(won + 1)?;
        next.cause?.kind.is_slowness().then_some(next.at)
    }
}

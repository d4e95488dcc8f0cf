//! Reports to the masters which consumer groups this proxy has denied. They would only see the consumers go away.
//!
//! **Invariant:** however many calls are denied, a master gets one bounded request for each period, and none for a
//! period without a denial.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rmq_auth::Denial;
use rmq_protocol::body::Denials;
use rmq_protocol::header::REPORT_DENIALS;
use rmq_protocol::remoting::Command;
use rmq_types::GroupName;

use crate::backend::Cluster;
use crate::rules::permission::Permission;

const PERIOD: Duration = Duration::from_secs(10);
/// Further denials of a period are left out.
const ENTRIES_MAX: usize = 256;
const LETTERS_MAX: usize = 256;

/// The denials that the masters have not heard of.
#[derive(Debug, Default)]
pub(super) struct Unreported(Mutex<Denials>);

impl Unreported {
    pub(super) fn note(&self, needed: &[Permission], denial: &Denial) {
        let groups = &mut self.0.lock().groups;
        for permission in needed {
            if let Permission::Join(group) = permission
                && GroupName::check(group).is_ok()
                && groups.len() < ENTRIES_MAX
            {
                let why = denial.to_string().chars().take(LETTERS_MAX).collect();
                groups.insert((group.clone(), why));
            }
        }
    }

    /// Runs until it is dropped.
    pub(super) async fn report(&self, cluster: &Arc<Cluster>) {
        loop {
            tokio::time::sleep(PERIOD).await;
            let denials = std::mem::take(&mut *self.0.lock());
            if !denials.groups.is_empty()
                && let Ok(masters) = cluster.masters().await
            {
                let request = Command::request(REPORT_DENIALS).with_body(denials.to_json());
                // A failure needs no retry: a client that is still denied is in the next report.
                let calls = masters
                    .iter()
                    .map(|addr| cluster.ask(addr, request.clone()));
                futures::future::join_all(calls).await;
            }
        }
    }
}

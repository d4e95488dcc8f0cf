//! Makes a read quota hold for a master and its replicas together.
//!
//! Four times a second the master gives each replica what the other members have read, and gets the replica's own
//! reads in the response. Every member charges all of it to its own meters.
//!
//! **Invariant:** no read is charged twice on one member. A member that cannot be reached enforces the whole quota
//! by itself.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Weak,
    time::Duration,
};

use rmq_protocol::{
    body::QuotaKind,
    remoting::{Command, response_code},
};
use rmq_requests::peer::SHARE_QUOTA_READS;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::Quotas;
use crate::shared::{Answer, Call, Failure, access::Access, limits::Share, success};

const PERIOD: Duration = Duration::from_millis(250);
const RESPONSE_MAX: Duration = Duration::from_secs(1);

/// The body of the request and of its response is a list of these.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Report {
    kind: QuotaKind,
    name: String,
    share: Share,
}

fn take_own(access: &Access) -> Vec<Report> {
    let meters = access.limits.all_meters().into_iter();
    let reports = meters.filter_map(|meter| {
        let share = meter.take_share();
        (share != Share::default()).then(|| Report {
            kind: meter.kind,
            name: meter.name.to_string(),
            share,
        })
    });
    reports.collect()
}

fn charge(access: &Access, reports: &[Report]) {
    for report in reports {
        if let Some(meter) = access.meter(report.kind, &report.name) {
            meter.add_share(report.share, PERIOD);
        }
    }
}

/// `SHARE_QUOTA_READS`, at a replica.
pub(crate) fn exchange(access: &Access, call: &Call<'_>) -> Answer {
    let reports: Vec<Report> = serde_json::from_slice(call.body)
        .map_err(|error| Failure::parameter(format!("cannot parse the list of reads: {error}")))?;
    let own = take_own(access);
    charge(access, &reports);
    Ok(success().with_body(serde_json::to_vec(&own).unwrap_or_default()))
}

/// What the master knows about its replicas.
#[derive(Default)]
struct Replicas {
    /// What each has yet to be told.
    untold: BTreeMap<String, Vec<Report>>,
    asked: BTreeSet<String>,
    /// Those whose last exchange succeeded. The reads of any other have piled up for an unknown time.
    current: BTreeSet<String>,
    calls: JoinSet<(String, Option<Vec<Report>>)>,
}

impl Replicas {
    /// Only reads are passed on: the master alone reports throttling.
    fn tell(&mut self, source: &str, reports: &[Report]) {
        for (_, untold) in self.untold.iter_mut().filter(|(to, _)| *to != source) {
            untold.extend(reports.iter().cloned().map(|mut report| {
                report.share.throttled = None;
                report
            }));
        }
    }

    fn ask(&mut self, quotas: &Quotas) {
        let shared = &quotas.shared;
        let is_shared = shared.access.limits.has_any() && shared.settings.get().slave_read_enable;
        let member = shared.role.elected().filter(|_| is_shared);
        let mut addresses = BTreeSet::new();
        addresses.extend(member.into_iter().flat_map(|it| it.other_addresses()));
        self.untold.retain(|to, _| addresses.contains(to));
        self.current.retain(|to| addresses.contains(to));
        quotas.unreached.lock().retain(|to| addresses.contains(to));
        if addresses.is_empty() {
            return;
        }
        // An address that is new here is not told these, which may have piled up too.
        self.tell("", &take_own(&shared.access));
        for address in addresses {
            if !self.asked.insert(address.clone()) {
                continue;
            }
            let untold = std::mem::take(self.untold.entry(address.clone()).or_default());
            let body = serde_json::to_vec(&untold).unwrap_or_default();
            let request = Command::request(SHARE_QUOTA_READS).with_body(body);
            let peers = shared.peers.client.clone();
            self.calls.spawn(async move {
                let response = peers.call(&address, request, RESPONSE_MAX).await.ok();
                let response = response.filter(|it| it.code == response_code::SUCCESS);
                let reports = response.and_then(|it| serde_json::from_slice(&it.body).ok());
                (address, reports)
            });
        }
    }

    fn finish(&mut self, quotas: &Quotas, address: String, reports: Option<Vec<Report>>) {
        self.asked.remove(&address);
        let Some(reports) = reports else {
            self.current.remove(&address);
            quotas.unreached.lock().insert(address);
            return;
        };
        quotas.unreached.lock().remove(&address);
        if self.current.contains(&address) {
            charge(&quotas.shared.access, &reports);
            self.tell(&address, &reports);
        }
        self.current.insert(address);
    }
}

/// The master's loop; ends when its task is cancelled.
pub(super) async fn run(quotas: Weak<Quotas>) {
    let mut replicas = Replicas::default();
    let mut ticks = rmq_net::ticks(PERIOD);
    loop {
        let finished = tokio::select! {
            _ = ticks.tick() => None,
            Some(Ok(finished)) = replicas.calls.join_next() => Some(finished),
        };
        match (quotas.upgrade(), finished) {
            (None, _) => return,
            (Some(quotas), None) => replicas.ask(&quotas),
            (Some(quotas), Some((address, reports))) => replicas.finish(&quotas, address, reports),
        }
    }
}

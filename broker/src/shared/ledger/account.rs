//! What each user holds of the broker's memory, and whether it may hold more.
//!
//! **Invariant:** a user gets only a part of what the others leave, so it cannot use up a limit.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed},
};

use rmq_protocol::{body::SubscriptionGroupConfig, remoting::response_code as code};

use super::{GROUP_FACTOR, Kept};
use crate::{
    config::Settings,
    metadata::Kind as _,
    shared::{Failure, session::LOCKS_MAX},
};

#[derive(Debug, Default)]
pub(crate) struct Usage {
    pub(crate) bytes: AtomicI64,
    count: AtomicI64,
    pub(crate) refused: AtomicU64,
}

/// The sum of all accounts.
#[derive(Debug, Default)]
pub(crate) struct Total {
    usage: [Usage; Kept::CHARGED.len()],
    /// Somebody has passed half of its allowance, so what was released should be credited soon.
    pub(crate) is_pressed: AtomicBool,
}

#[derive(Debug, Default)]
pub(crate) struct Account {
    /// Empty for the common account of servers, Super users, clients without credentials and what has no owner.
    pub(crate) user: String,
    pub(crate) usage: [Usage; Kept::CHARGED.len()],
    pub(crate) total: Arc<Total>,
}

/// The limit on the number of things of a kind. Its feature enforces the whole, and the ledger a user's share.
#[rustfmt::skip]
fn count_limit(kind: Kept, it: &Settings) -> Option<(&'static str, i64)> {
    let (pulls, pops) = (it.held_pulls_max.get(), it.max_pop_polling_size.get());
    Some(match kind {
        Kept::Topic => ("autoCreateTopicMax", it.topics_of_clients_max.get()),
        Kept::Group => ("autoCreateSubscriptionGroupMax", it.groups_of_clients_max.get()),
        Kept::LightQueue if it.enable_lmq_quota => ("maxLmqConsumeQueueNum", it.max_lmq_consume_queue_num.get()),
        Kept::LightOffset => ("lightOffsetsMax", it.light_offsets_max.get()),
        Kept::Lock => ("the number of queue locks", LOCKS_MAX as i64),
        Kept::LiteSubscription => ("maxLiteSubscriptionCount", it.max_lite_subscription_count.get()),
        Kept::Transaction => ("transactionOpenMax", it.transaction_open_max.get()),
        Kept::Read if pops < pulls => ("maxPopPollingSize", pops),
        Kept::Read => ("pullThreadPoolQueueCapacity", pulls),
        Kept::Request => ("adminBrokerThreadPoolQueueCapacity", it.admin_queue_capacity.get()),
        _ => return None,
    })
}

impl Account {
    /// Fails unless so many more things and bytes fit into `percent` of the limits.
    pub(crate) fn check(
        &self,
        settings: &Settings,
        kind: Kept,
        more: (usize, usize),
        percent: i64,
    ) -> Result<(), Failure> {
        let share = if self.user.is_empty() {
            100
        } else {
            settings.user_share_percent.get()
        };
        let within = |(key, max): (&str, i64), [own, all]: [i64; 2], more: usize| {
            let allowed = ((max * percent / 100 - (all - own)) * share + 99) / 100;
            let wanted = own + more as i64;
            if wanted > allowed / 2 {
                self.total.is_pressed.store(true, Relaxed);
            }
            if more > 0 && wanted > allowed {
                return Err(self.refuse(kind, key, max));
            }
            Ok(())
        };
        let both = [&self.usage, &self.total.usage];
        let counts = both.map(|it| it[kind as usize].count.load(Relaxed));
        // A limit that is used up without this user is left to its feature, which may not apply it to this request.
        if let Some(limit) =
            count_limit(kind, settings).filter(|it| share < 100 && counts[1] - counts[0] < it.1)
        {
            within(limit, counts, more.0)?;
        }
        let bytes = |usage: &[Usage]| usage.iter().map(|it| it.bytes.load(Relaxed)).sum::<i64>();
        if let (Kept::Group, ..100, Some(max)) = (kind, share, SubscriptionGroupConfig::BYTES_MAX) {
            let sizes = both.map(|it| it[kind as usize].bytes.load(Relaxed) / GROUP_FACTOR as i64);
            within(
                ("the size of the table of groups", max as i64),
                sizes,
                more.1 / GROUP_FACTOR,
            )?;
        }
        let pools = both.map(|it| it.split_at(Kept::Client as usize));
        if kind.is_stored() {
            let limit = ("storedStateBytesMax", settings.stored_bytes_max.get());
            return within(limit, pools.map(|it| bytes(it.0)), more.1);
        }
        let limit = ("sessionStateBytesMax", settings.session_bytes_max.get());
        // Reads and requests have a reserve, or a limit that is lowered too far would refuse even its own correction.
        let [own, all] = both.map(|it| it[kind as usize].bytes.load(Relaxed));
        let reserve = (limit.1 / 8 - (all - own)) * share / 100;
        if matches!(kind, Kept::Read | Kept::Request) && own + (more.1 as i64) <= reserve {
            return Ok(());
        }
        // Only a connected producer can be asked to end the transactions that fill a share.
        let open = self.usage[Kept::Transaction as usize].bytes.load(Relaxed);
        let spared = if kind == Kept::Client {
            open.min(limit.1 / 8 * share / 100)
        } else {
            0
        };
        within(limit, pools.map(|it| bytes(it.1) - spared), more.1)
    }

    #[cold]
    fn refuse(&self, kind: Kept, key: &str, max: i64) -> Failure {
        self.usage[kind as usize].refused.fetch_add(1, Relaxed);
        let who = match self.user.as_str() {
            "" => "this broker has reached".to_owned(),
            user => format!("the user {user} has reached its share (userSharePercent) of"),
        };
        let remedy = if kind.is_stored() {
            "delete unused topics, groups and light queues"
        } else {
            "use fewer clients and subscriptions, finish open messages and transactions"
        };
        let code = match kind {
            Kept::LightQueue | Kept::LightOffset => code::LMQ_QUOTA_EXCEEDED,
            Kept::LiteSubscription => code::LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
            _ if kind.is_stored() => code::FLOW_CONTROL,
            _ => code::SYSTEM_BUSY,
        };
        Failure::new(
            code,
            format!("{who} {key}={max}; {remedy}, or raise the limit"),
        )
    }

    /// Charges without a check.
    pub(crate) fn take(self: &Arc<Self>, kind: Kept, count: usize, bytes: usize) -> Charge {
        let charge = Charge {
            payer: Arc::clone(self),
            kind,
            count: count as u32,
            bytes,
        };
        charge.add(count as i64, bytes as i64);
        charge
    }
}

/// Memory that counts against an account until this is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    pub(crate) payer: Arc<Account>,
    kind: Kept,
    count: u32,
    pub(super) bytes: usize,
}

impl Charge {
    fn add(&self, count: i64, bytes: i64) {
        for usage in [&self.payer.usage, &self.payer.total.usage] {
            usage[self.kind as usize].count.fetch_add(count, Relaxed);
            usage[self.kind as usize].bytes.fetch_add(bytes, Relaxed);
        }
    }

    pub(crate) fn resize(&mut self, bytes: usize) {
        if bytes != self.bytes {
            self.add(0, bytes as i64 - self.bytes as i64);
            self.bytes = bytes;
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.add(-i64::from(self.count), -(self.bytes as i64));
    }
}

//! The light queues that a message enters: its lite topic, or those that it lists in `INNER_MULTI_DISPATCH`.
//!
//! The store puts a record into whatever queues that property names, also when a delayed or transactional message is
//! delivered. **Invariant:** the property reaches the store only as it was checked here, and a lite topic gets messages
//! only through its parent, whose permissions and quotas therefore cover it.

use std::collections::BTreeSet;

use rmq_auth::Actions;
use rmq_protocol::{body::TopicConfig, lite, message::properties::names, remoting::response_code};
use rmq_store::MessageStore;
use rmq_types::light::{self, LITE_BYTES_MAX, SEPARATOR};

use super::{Sends, scan::Scan, target::Target};
use crate::{
    config::Settings,
    shared::{
        Call, Capability, Failure, Shared,
        ledger::{Kept, key, light_bytes},
    },
};

/// Names of one message. Each costs an entry of the index under the lock that all sends need.
const NAMES_MAX: usize = 1000;
/// An offset in decimal, and its separator.
const OFFSET_BYTES_MAX: usize = 20;

/// Checks the light queues of a group of sends.
#[derive(Debug, Default)]
pub(super) struct Dispatch {
    /// With `enableLmqQuota`: the queues that earlier messages of the group will create.
    created: BTreeSet<String>,
}

impl Dispatch {
    /// The value of `INNER_MULTI_DISPATCH` for a message to `topic`; `None` if it enters no light queue.
    pub(super) fn names(
        &mut self,
        (shared, settings): (&Shared, &Settings),
        call: &Call<'_>,
        topic: &TopicConfig,
        found: &Scan<'_>,
    ) -> Result<Option<String>, Failure> {
        // As in Java, a lite topic counts over the list.
        let names = match (found.lite, found.dispatch) {
            (Some(lite), _) => {
                let lite = String::from_utf8_lossy(lite);
                check_lite(topic, &topic.topic_name, &lite)?;
                light::lite_queue(&topic.topic_name, &lite)
            }
            (None, Some(list)) => listed(shared, call, topic, &String::from_utf8_lossy(list))?,
            (None, None) => return Ok(None),
        };
        if names.is_empty() {
            return Ok(None);
        }
        if !(settings.enable_lmq && settings.enable_multi_dispatch) {
            return Err(illegal(
                "this broker accepts no messages for light queues and lite topics; set enableLmq=true and \
                 enableMultiDispatch=true",
            ));
        }
        shared
            .role
            .require(Capability::Native, "light queues or lite topics")?;
        if settings.enable_lmq_quota {
            self.reserve(&shared.store, settings, &names)?;
        }
        Ok(Some(names))
    }

    fn reserve(
        &mut self,
        store: &MessageStore,
        settings: &Settings,
        names: &str,
    ) -> Result<(), Failure> {
        let is_new =
            |name: &&str| store.light_queue(name).is_none() && !self.created.contains(*name);
        let new: Vec<_> = names
            .split(SEPARATOR)
            .filter(is_new)
            .map(str::to_owned)
            .collect();
        let count = store.light_queue_count() + self.created.len();
        let max = settings.max_lmq_consume_queue_num.get() as usize;
        if !new.is_empty() && count + new.len() > max {
            let remark = format!(
                "the message needs a new light queue, and this broker has {count} of at most {max}; let \
                 unused ones expire or raise maxLmqConsumeQueueNum"
            );
            return Err(Failure::new(response_code::LMQ_QUOTA_EXCEEDED, remark));
        }
        self.created.extend(new);
        Ok(())
    }
}

/// Charges for the new queues of a list. A message that waits holds them until it is due.
pub(super) fn charge(
    sends: &Sends,
    call: &Call<'_>,
    list: &str,
    target: Target,
) -> Result<(), Failure> {
    let shared = &sends.shared;
    let is_new = |name: &&str| shared.store.light_queue(name).is_none();
    let mut new = list.split(SEPARATOR).filter(is_new).peekable();
    let millis = match target {
        _ if new.peek().is_none() => return Ok(()),
        Target::Direct => 0,
        Target::Delay(level) => sends.delays.table.delay(sends.delays.table.clamp(level)),
        Target::Timer(slot) => slot.0 - shared.now().millis(),
        Target::Half => shared.settings.get().file_reserved_time.get() * 3_600_000,
    };
    let things = new.map(|name| (key(&[name]), light_bytes(&[name])));
    let payer = shared.access.payer(call, Kept::LightQueue);
    shared.enter(&payer, Kept::LightQueue, things, (millis, 100))
}

/// Room for the offsets that the store adds to a message with these names.
pub(super) fn reserved_bytes(list: &str) -> usize {
    names::INNER_MULTI_QUEUE_OFFSET.len() + 2 + list.split(SEPARATOR).count() * OFFSET_BYTES_MAX
}

/// A client's list without repetitions and other names. Those would get an empty offset, and a Java broker that reads
/// such a record stops dispatching.
fn listed(
    shared: &Shared,
    call: &Call<'_>,
    topic: &TopicConfig,
    list: &str,
) -> Result<String, Failure> {
    let mut names: Vec<_> = list.split(SEPARATOR).take(NAMES_MAX + 1).collect();
    if names.len() > NAMES_MAX {
        return Err(illegal(format!(
            "INNER_MULTI_DISPATCH lists more than {NAMES_MAX} names; send the message several times"
        )));
    }
    let mut seen = BTreeSet::new();
    names.retain(|name| light::is_light(name) && seen.insert(*name));
    let mut others = Vec::new();
    for name in &names {
        light::check(name).map_err(|error| illegal(error.to_string()).about(name))?;
        // Wider than `light::split`, so that no other queue shares the prefix of a parent's lite topics.
        match name
            .strip_prefix("%LMQ%$")
            .and_then(|it| it.split_once('$'))
        {
            Some((parent, lite)) => check_lite(topic, parent, lite)?,
            None => others.push(*name),
        }
    }
    // A popped record does not say through which lite topic it came, so it could be acknowledged in only one.
    if names.len() - others.len() > 1 {
        return Err(illegal(
            "a message can enter only one lite topic; send it once for each",
        ));
    }
    if !others.is_empty() {
        shared.authorize(call, |on| {
            others
                .iter()
                .try_for_each(|name| on.topic(name, Actions::PUB))
        })?;
    }
    Ok(names.join(","))
}

fn check_lite(topic: &TopicConfig, parent: &str, name: &str) -> Result<(), Failure> {
    if parent != topic.topic_name {
        return Err(illegal(format!(
            "a message for a lite topic of {parent:?} must be sent to that topic"
        )));
    }
    if !lite::is_parent(&topic.attributes) {
        return Err(illegal(format!(
            "topic {parent} holds no lite topics; give it the attribute message.type=LITE"
        )));
    }
    light::check_lite(name, LITE_BYTES_MAX).map_err(|error| illegal(error.to_string()).about(name))
}

fn illegal(remark: impl Into<String>) -> Failure {
    Failure::new(response_code::MESSAGE_ILLEGAL, remark)
}

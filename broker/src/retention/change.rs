//! Which changes of a topic's retention are refused, and which remove messages.
//!
//! **Invariant:** a retention that a topic already has never keeps its other settings from being changed.

use std::collections::BTreeMap;

use rmq_protocol::{body::TopicConfig, lite::is_parent, retention::Retention};
use rmq_types::system;

use crate::{
    config::Settings,
    shared::{Capability, Failure, Shared, retention},
};

type Attributes = BTreeMap<String, String>;

/// The time for which a topic with these attributes keeps its messages.
pub(crate) fn millis_of(settings: &Settings, topic: &str, attributes: &Attributes) -> i64 {
    let in_force = retention::in_force(topic, attributes, settings);
    in_force.map_or_else(|| retention::log_millis(settings), Retention::millis)
}

/// How long the lite topics of a parent keep their messages, if that is less than its retention.
pub(crate) fn lite_millis(settings: &Settings, topic: &TopicConfig) -> Option<i64> {
    let (log, attributes) = (retention::log_millis(settings), &topic.attributes);
    (is_parent(attributes) && millis_of(settings, &topic.topic_name, attributes) > log)
        .then_some(log)
}

/// Whether the change is guarded like a deletion.
pub(crate) fn shortens(
    settings: &Settings,
    topic: &str,
    (before, after): (&Attributes, &Attributes),
) -> bool {
    // Log files outlive their time until the next clean-up, so a first retention can hide what they hold.
    let is_first = retention::in_force(topic, before, settings).is_none();
    let limit = millis_of(settings, topic, before) + i64::from(is_first);
    let is_changed = retention::stated(before, settings) != retention::stated(after, settings);
    is_changed && millis_of(settings, topic, after) < limit
}

/// Refuses a new retention that this group cannot honour. `before` is `None` for a new topic.
pub(crate) fn check(
    shared: &Shared,
    topic: &str,
    before: Option<&Attributes>,
    after: &Attributes,
) -> Result<(), Failure> {
    let settings = shared.settings.get();
    let of_parent = |it: &Attributes| retention::stated(it, &settings).filter(|_| is_parent(it));
    let had = before.and_then(of_parent).map_or(0, Retention::millis);
    let limit = had.max(retention::log_millis(&settings));
    if let Some(asked) = of_parent(after).filter(|it| it.millis() > limit) {
        return Err(Failure::parameter(format!(
            "topic {topic} cannot have the type Lite and a retention of {asked}: lite topics are not read from \
             the archive; choose at most {}h, or raise fileReservedTime",
            settings.file_reserved_time.get()
        )));
    }
    let asked = Retention::of(after).filter(|it| Some(*it) != before.and_then(Retention::of));
    let Some(asked) = asked else {
        return Ok(());
    };
    if system::is_system_topic(topic) {
        return Err(Failure::parameter(format!(
            "{topic} is a system topic, which keeps its messages as long as the log; remove the retention"
        )));
    }
    if !settings.has_archive() && asked.millis() > retention::log_millis(&settings) {
        return Err(Failure::parameter(format!(
            "a retention of {asked} exceeds the {} hours for which the volumes keep the log \
             (fileReservedTime), so it needs an archive; set archiveUrl, or spec.archive in the cluster's \
             manifest",
            settings.file_reserved_time.get()
        )));
    }
    shared.role.require(Capability::Native, "a retention")
}

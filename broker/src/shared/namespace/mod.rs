//! Namespaces of 5.x clients: a request has bare names, and its fields `ns` and `nsd` name the namespace.
//!
//! `namespaceMode` decides whether a name gets the prefix `namespace%`. By default a topic gets it if the prefixed
//! topic exists, and a group follows the topic that it consumes, so that it keeps the offsets that it had with Java.
//!
//! **Invariant:** a permission rule and its handler resolve a name with the same function. A name that had the
//! prefix when a request was admitted keeps it until that request is served.

mod response;
mod state;

use rmq_config::NamespaceMode;
use rmq_protocol::body::{ConsumerData, SubscriptionData};
use rmq_types::{
    light,
    pop::PopTopic,
    system::{self, RETRY_PREFIX, in_namespace},
};

use super::{Call, Shared, Tables};
use crate::config::LiveSettings;
use response::bare;
use state::Question;

pub(crate) use response::{record, records, shown};
pub(crate) use state::Namespaces;

/// A name in a header or a body.
pub(crate) trait Name: AsRef<str> + From<String> {}

impl<T: AsRef<str> + From<String>> Name for T {}

/// The namespace of a request, unless this broker ignores namespaces.
#[inline]
pub(crate) fn of<'a>(settings: &LiveSettings, call: &Call<'a>) -> Option<&'a str> {
    let ext = &call.header.ext;
    if !ext.is_true("nsd") || settings.get().namespace_mode == NamespaceMode::Ignore {
        return None;
    }
    ext.get("ns").filter(|namespace| !namespace.is_empty())
}

/// Resolves a topic. Returns the namespace if it was added, and must therefore be removed from the response.
#[inline]
pub(crate) fn topic<'a>(shared: &Shared, call: &Call<'a>, name: &mut impl Name) -> Option<&'a str> {
    let resolver = Resolver::of(shared, call)?;
    *name = resolver.topic(name.as_ref())?.into();
    Some(resolver.namespace)
}

/// Resolves a consumer group that is named without a topic.
pub(crate) fn group(shared: &Shared, call: &Call<'_>, name: &mut impl Name) {
    if let Some(resolved) = Resolver::of(shared, call).and_then(|it| it.group(name.as_ref())) {
        *name = resolved.into();
    }
}

/// Resolves a topic and the group that consumes it. Returns the same as [`topic`].
#[inline]
pub(crate) fn pair<'a>(
    shared: &Shared,
    call: &Call<'a>,
    topic: &mut impl Name,
    group: &mut impl Name,
) -> Option<&'a str> {
    let resolver = Resolver::of(shared, call)?;
    let (new_topic, new_group) = resolver.pair(topic.as_ref(), group.as_ref());
    if let Some(resolved) = new_group {
        *group = resolved.into();
    }
    *topic = new_topic?.into();
    Some(resolver.namespace)
}

/// The group of a pull or pop.
pub(crate) fn consumer_group(shared: &Shared, call: &Call<'_>) -> String {
    let field = |name| call.header.ext.get(name).unwrap_or_default().to_owned();
    let mut group = field("consumerGroup");
    pair(shared, call, &mut field("topic"), &mut group);
    group
}

/// Resolves a group that consumes all of `topics`, which are bare.
pub(crate) fn group_of<'t>(
    shared: &Shared,
    call: &Call<'_>,
    group: &str,
    topics: impl IntoIterator<Item = &'t str>,
) -> String {
    Resolver::of(shared, call)
        .and_then(|it| it.subscriber(group, topics))
        .unwrap_or_else(|| group.to_owned())
}

/// The groups that a heartbeat joins, with their subscriptions. The first one has the retry topic. There is a second
/// one if the consumer reads topics both inside and outside its namespace.
pub(crate) fn memberships(
    shared: &Shared,
    call: &Call<'_>,
    beat: &ConsumerData,
) -> Vec<(String, Vec<SubscriptionData>)> {
    let subscriptions = &beat.subscription_data_set;
    if of(&shared.settings, call).is_none() {
        return vec![(beat.group_name.clone(), subscriptions.clone())];
    }
    let topics = subscriptions.iter().map(|one| one.topic.as_str());
    let main = group_of(shared, call, &beat.group_name, topics);
    let mut groups = vec![(main.clone(), Vec::new())];
    for mut subscription in subscriptions.iter().cloned() {
        let mut group = beat.group_name.clone();
        if subscription.topic.strip_prefix(RETRY_PREFIX) == Some(group.as_str()) {
            subscription.topic = system::retry_topic(&main);
            group.clone_from(&main);
        } else {
            pair(shared, call, &mut subscription.topic, &mut group);
        }
        match groups.iter_mut().find(|(name, _)| *name == group) {
            Some((_, list)) => list.push(subscription),
            None => groups.push((group, vec![subscription])),
        }
    }
    groups
}

/// Every name that a group of this client may have here, the prefixed one first.
pub(crate) fn spellings(shared: &Shared, call: &Call<'_>, group: &str) -> Vec<String> {
    let resolver = Resolver::of(shared, call);
    let prefixed = resolver.and_then(|it| in_namespace(it.namespace, group));
    let may_be_bare = prefixed.is_none() || resolver.is_some_and(|it| !it.is_forced);
    let bare = may_be_bare.then(|| group.to_owned());
    prefixed.into_iter().chain(bare).collect()
}

/// The groups under which a producer is registered. It may send to topics inside and outside its namespace.
pub(crate) fn producer_groups(shared: &Shared, call: &Call<'_>, group: &str) -> Vec<String> {
    match Resolver::of(shared, call) {
        Some(it) if it.is_forced || it.has_topics() => spellings(shared, call, group),
        _ => vec![group.to_owned()],
    }
}

/// Whether `topic` is one that a producer of `group` in `namespace` sends to. Applications in different namespaces
/// often share the name of their producer group, and must not decide each other's transactions.
pub(crate) fn is_topic_of(tables: &Tables, namespace: &str, topic: &str, group: &str) -> bool {
    let Some(prefixed) = in_namespace(namespace, topic) else {
        return true;
    };
    // A client may also have a 4.x namespace, which it adds to both names by itself.
    let is_foreign = topic
        .split_once('%')
        .is_some_and(|(other, _)| in_namespace(other, group).is_some());
    !is_foreign && !tables.topics().contains(&prefixed)
}

/// Resolves the names of one request. `None` from a method means that the name stays as it is.
#[derive(Clone, Copy)]
struct Resolver<'s, 'a> {
    shared: &'s Shared,
    namespace: &'a str,
    is_forced: bool,
    since: std::time::Instant,
}

impl<'s, 'a> Resolver<'s, 'a> {
    #[inline]
    fn of(shared: &'s Shared, call: &Call<'a>) -> Option<Self> {
        Some(Self {
            namespace: of(&shared.settings, call)?,
            is_forced: shared.settings.get().namespace_mode == NamespaceMode::Prefix,
            since: call.since,
            shared,
        })
    }

    fn has_topics(self) -> bool {
        let topics = self.shared.tables.topics();
        !self.namespace.contains('%') && topics.has_prefix(&format!("{}%", self.namespace))
    }

    /// The prefixed form of `name`, if `applies` says that it is the one to use.
    fn prefixed(
        self,
        question: Question,
        name: &str,
        applies: impl FnOnce(&str) -> bool,
    ) -> Option<String> {
        let prefixed = in_namespace(self.namespace, name)?;
        let namespaces = self.shared.sessions.namespaces();
        (self.is_forced || namespaces.decide(question, &prefixed, self.since, applies))
            .then_some(prefixed)
    }

    /// A lite topic follows its parent. Other light queues have no namespace.
    fn topic(self, name: &str) -> Option<String> {
        if light::is_light(name) {
            let (parent, lite) = light::split(name)?;
            return Some(light::lite_queue(&self.topic(parent)?, lite));
        }
        match name.strip_prefix(RETRY_PREFIX) {
            Some(group) => self.group(group).map(|group| system::retry_topic(&group)),
            None => self.prefixed(Question::Topic, name, |it| {
                self.shared.tables.topics().contains(it)
            }),
        }
    }

    /// A prefixed group counts only beside a prefixed topic: earlier releases created one for every heartbeat.
    fn group(self, name: &str) -> Option<String> {
        let groups = self.shared.tables.groups();
        self.prefixed(Question::Group, name, |prefixed| {
            (groups.contains(prefixed) || !groups.contains(name)) && self.has_topics()
        })
    }

    /// Whether a topic is the namespace's own, whether the client or this broker adds the prefix.
    fn owns(self, topic: &str, resolved: Option<&str>) -> bool {
        let topic = super::light::owner(topic);
        self.is_forced || resolved.is_some() || bare(self.namespace, topic) != topic
    }

    fn pair(self, topic: &str, group: &str) -> (Option<String>, Option<String>) {
        if let Some((kind, popped)) = popped_topic(topic, group) {
            let (new_topic, new_group) = self.pair(popped, group);
            let stored = (new_group.as_deref())
                .map(|group| kind.stored_topic(new_topic.as_deref().unwrap_or(popped), group));
            return (stored, new_group);
        }
        let resolved = self.topic(topic);
        let group = if topic.starts_with(RETRY_PREFIX) {
            self.group(group)
        } else {
            in_namespace(self.namespace, group).filter(|_| self.owns(topic, resolved.as_deref()))
        };
        (resolved, group)
    }

    fn subscriber<'t>(
        self,
        group: &str,
        topics: impl IntoIterator<Item = &'t str>,
    ) -> Option<String> {
        let topics = topics.into_iter();
        let mut topics = topics.filter(|it| !it.starts_with(RETRY_PREFIX)).peekable();
        if topics.peek().is_none() {
            return self.group(group);
        }
        if topics.any(|topic| self.owns(topic, self.topic(topic).as_deref())) {
            return in_namespace(self.namespace, group);
        }
        self.prefixed(Question::Subscriber, group, |prefixed| {
            self.shared.tables.groups().contains(prefixed) && self.has_topics()
        })
    }
}

/// Splits the name of a topic that holds the retries of `group`'s pops. Clients build it by themselves for an ack.
fn popped_topic<'t>(topic: &'t str, group: &str) -> Option<(PopTopic, &'t str)> {
    let rest = topic.strip_prefix(RETRY_PREFIX)?.strip_prefix(group)?;
    let (kind, popped) = match rest.split_at_checked(1)? {
        ("_", popped) => (PopTopic::RetryV1, popped),
        ("+", popped) => (PopTopic::RetryV2, popped),
        _ => return None,
    };
    (!popped.starts_with(RETRY_PREFIX)).then_some((kind, popped))
}

//! Consumer groups with live members and their subscriptions (`ConsumerManager`).

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use itertools::Itertools as _;
use rmq_protocol::{
    body::{ConsumeFromWhere, ConsumeType, ConsumerData, MessageModel, SubscriptionData},
    remoting::Language,
};
use rmq_types::Timestamp;

/// A group of up to this many members hears of every change at once.
const SMALL_GROUP_MAX: usize = 64;
/// The longest pause between two notices to a larger group. Clients also rebalance by themselves every 20 s.
const NOTICE_PAUSE_MILLIS_MAX: i64 = 5000;

/// One client in a group. `C` is whatever reaches it.
#[derive(Clone, Debug)]
pub(crate) struct Member<C> {
    /// Its client id.
    pub client_id: String,
    /// What it is written in.
    pub language: Language,
    /// Its version's ordinal.
    pub version: i32,
    /// How to reach it.
    pub channel: C,
    /// Last heartbeat.
    pub seen: Timestamp,
}

#[derive(Debug)]
struct Subscription {
    data: SubscriptionData,
    seen: Timestamp,
}

/// A group as its latest heartbeat describes it.
#[derive(Debug)]
struct Group<C> {
    consume_type: ConsumeType,
    model: MessageModel,
    from_where: ConsumeFromWhere,
    members: BTreeMap<u64, Member<C>>,
    subscriptions: HashMap<String, Subscription>,
    /// The fingerprint of the heartbeat that last set `subscriptions`.
    fingerprint: i32,
    /// When its members were last told to rebalance.
    notified: Option<Timestamp>,
}

/// What one heartbeat says of one group.
#[derive(Debug)]
pub(crate) struct Heartbeat<'a, C> {
    /// Connection number.
    pub connection: u64,
    /// The client.
    pub member: Member<C>,
    /// Who moves messages.
    pub consume_type: ConsumeType,
    /// How members share.
    pub model: MessageModel,
    /// Where to begin.
    pub from_where: ConsumeFromWhere,
    /// The client's hash of all its subscriptions; 0 if it always sends them.
    pub fingerprint: i32,
    /// Its subscriptions; `None`: unchanged since the last full heartbeat.
    pub subscriptions: Option<&'a [SubscriptionData]>,
}

/// What a look-up of a subscription gave.
#[derive(Clone, Debug)]
pub(crate) enum Found {
    /// This one.
    Yes(SubscriptionData),
    /// The group is online without it.
    NoSubscription,
    /// The group is not online.
    NoGroup,
}

impl Found {
    /// The subscription, whatever the reason why there is none.
    #[must_use]
    pub(crate) fn into_option(self) -> Option<SubscriptionData> {
        match self {
            Self::Yes(subscription) => Some(subscription),
            Self::NoSubscription | Self::NoGroup => None,
        }
    }
}

/// What a heartbeat or a leave changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupChange {
    /// Members came or went.
    pub members: bool,
    /// A subscription is new, newer or gone.
    pub subscriptions: bool,
}

impl GroupChange {
    /// Whether members must hear of it.
    #[must_use]
    pub(crate) fn any(self) -> bool {
        self.members || self.subscriptions
    }
}

/// A snapshot of a group.
#[derive(Clone, Debug)]
pub(crate) struct GroupView<C> {
    /// Who moves messages.
    pub consume_type: ConsumeType,
    /// How members share.
    pub model: MessageModel,
    /// Where to begin.
    pub from_where: ConsumeFromWhere,
    /// The members.
    pub members: Vec<Member<C>>,
    /// By topic.
    pub subscriptions: BTreeMap<String, SubscriptionData>,
}

/// What a group that is online consumes.
#[derive(Clone, Debug)]
pub(crate) struct Subscribed {
    /// How members share.
    pub model: MessageModel,
    /// Topics, those of retries too.
    pub topics: BTreeSet<String>,
}

/// Members that are counted together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MemberKind {
    /// Their group.
    pub group: String,
    /// What they are written in.
    pub language: &'static str,
    /// Their version's ordinal.
    pub version: i32,
    /// Who moves messages.
    pub consume_type: ConsumeType,
}

/// The topic and group of every subscription, so that a topic's groups are found without a search.
#[derive(Debug, Default)]
struct Readers(BTreeSet<(String, String)>);

impl Readers {
    fn add(&mut self, topic: &str, group: &str) {
        self.0.insert((topic.to_owned(), group.to_owned()));
    }

    fn remove(&mut self, topic: String, group: &str) {
        self.0.remove(&(topic, group.to_owned()));
    }
}

/// All groups.
#[derive(Debug)]
pub(crate) struct Consumers<C> {
    groups: HashMap<String, Group<C>>,
    /// Connection and group of every member.
    joined: BTreeSet<(u64, String)>,
    readers: Readers,
    /// Groups with a change that their members have not been told of.
    postponed: BTreeSet<String>,
}

impl<C> Default for Consumers<C> {
    fn default() -> Self {
        Self {
            groups: HashMap::new(),
            joined: BTreeSet::new(),
            readers: Readers::default(),
            postponed: BTreeSet::new(),
        }
    }
}

impl<C: Clone> Consumers<C> {
    /// Takes a heartbeat of one group.
    pub(crate) fn heartbeat(&mut self, group: &str, beat: Heartbeat<'_, C>) -> GroupChange {
        let entry = self
            .groups
            .entry(group.to_owned())
            .or_insert_with(|| Group {
                consume_type: beat.consume_type,
                model: beat.model,
                from_where: beat.from_where,
                members: BTreeMap::new(),
                subscriptions: HashMap::new(),
                fingerprint: 0,
                notified: None,
            });
        entry.consume_type = beat.consume_type;
        entry.model = beat.model;
        entry.from_where = beat.from_where;
        let now = beat.member.seen;
        let old = entry.members.get(&beat.connection);
        let members = old.is_none_or(|old| old.client_id != beat.member.client_id);
        if entry.members.insert(beat.connection, beat.member).is_none() {
            self.joined.insert((beat.connection, group.to_owned()));
        }
        if beat.subscriptions.is_none() {
            for subscription in entry.subscriptions.values_mut() {
                subscription.seen = now;
            }
        } else {
            entry.fingerprint = beat.fingerprint;
        }
        let subscriptions = beat.subscriptions.is_some_and(|list| {
            subscribe(
                &mut entry.subscriptions,
                &mut self.readers,
                group,
                list,
                now,
            )
        });
        GroupChange {
            members,
            subscriptions,
        }
    }

    /// Whether no consumer is online.
    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    pub(crate) fn group_names(&self) -> Vec<String> {
        self.groups.keys().cloned().collect()
    }

    /// The groups that a connection is in, as its heartbeat would describe them.
    pub(crate) fn memberships(&self, connection: u64) -> Vec<(ConsumerData, Member<C>)> {
        let describe = |name: &String| {
            let group = self.groups.get(name)?;
            let member = group.members.get(&connection)?.clone();
            let subscriptions = group.subscriptions.values();
            let data = ConsumerData {
                consume_from_where: group.from_where,
                consume_type: group.consume_type,
                group_name: name.clone(),
                message_model: group.model,
                subscription_data_set: subscriptions.map(|one| one.data.clone()).collect(),
                unit_mode: false,
            };
            Some((data, member))
        };
        self.joined_by(connection).filter_map(describe).collect()
    }

    pub(crate) fn is_member(&self, group: &str, connection: u64) -> bool {
        let group = self.groups.get(group);
        group.is_some_and(|it| it.members.contains_key(&connection))
    }

    /// The client ID with which a connection has joined a group of push consumers.
    pub(crate) fn push_consumer_id(&self, group: &str, connection: u64) -> Option<String> {
        let group = self.groups.get(group)?;
        let member = group.members.get(&connection)?;
        (group.consume_type != ConsumeType::ConsumeActively).then(|| member.client_id.clone())
    }

    fn joined_by(&self, connection: u64) -> impl Iterator<Item = &String> {
        self.joined
            .range((connection, String::new())..)
            .map_while(move |(member, group)| (*member == connection).then_some(group))
    }

    /// Takes a connection out of every group; gives the groups it was in.
    pub(crate) fn leave_all(&mut self, connection: u64) -> Vec<String> {
        let left: Vec<String> = self.joined_by(connection).cloned().collect();
        for group in &left {
            self.leave(group, connection);
        }
        left
    }

    /// Takes a connection out of one group; whether it was in.
    pub(crate) fn leave(&mut self, group: &str, connection: u64) -> bool {
        let Some(entry) = self.groups.get_mut(group) else {
            return false;
        };
        self.joined.remove(&(connection, group.to_owned()));
        let was_in = entry.members.remove(&connection).is_some();
        if entry.members.is_empty() {
            for (topic, _) in entry.subscriptions.drain() {
                self.readers.remove(topic, group);
            }
            self.groups.remove(group);
        }
        was_in
    }

    /// Drops members silent for `member_millis` and subscriptions older than `subscription_millis`;
    /// gives the groups that lost members.
    pub(crate) fn expire(
        &mut self,
        now: Timestamp,
        member_millis: i64,
        subscription_millis: i64,
    ) -> Vec<String> {
        let mut changed = Vec::new();
        self.groups.retain(|name, group| {
            let before = group.members.len();
            group.members.retain(|connection, member| {
                let is_alive = now.since(member.seen) <= member_millis;
                if !is_alive {
                    self.joined.remove(&(*connection, name.clone()));
                }
                is_alive
            });
            let is_gone = group.members.is_empty();
            let ended = group
                .subscriptions
                .extract_if(|_, sub| is_gone || now.since(sub.seen) > subscription_millis);
            for (topic, _) in ended {
                self.readers.remove(topic, name);
            }
            if group.members.len() < before {
                changed.push(name.clone());
            }
            !is_gone
        });
        changed
    }

    /// The subscription of a group to a topic.
    #[must_use]
    pub(crate) fn subscription(&self, group: &str, topic: &str) -> Found {
        let Some(group) = self.groups.get(group) else {
            return Found::NoGroup;
        };
        match group.subscriptions.get(topic) {
            Some(subscription) => Found::Yes(subscription.data.clone()),
            None => Found::NoSubscription,
        }
    }

    /// Whether the group's subscriptions are those of a client with this fingerprint.
    #[must_use]
    pub(crate) fn has_subscriptions(&self, group: &str, fingerprint: i32) -> bool {
        self.groups.get(group).is_some_and(|group| {
            !group.subscriptions.is_empty() && group.fingerprint == fingerprint
        })
    }

    /// Whether a group is online with subscriptions, of which none is to this topic.
    #[must_use]
    pub(crate) fn leaves_out(&self, group: &str, topic: &str) -> bool {
        let topics = self.groups.get(group).map(|it| &it.subscriptions);
        topics.is_some_and(|it| !it.is_empty() && !it.contains_key(topic))
    }

    /// How the members of a group share.
    #[must_use]
    pub(crate) fn model(&self, group: &str) -> Option<MessageModel> {
        self.groups.get(group).map(|group| group.model)
    }

    /// Client ids of a group's members, each once, sorted.
    #[must_use]
    pub(crate) fn client_ids(&self, group: &str) -> Vec<String> {
        let group = self.groups.get(group).into_iter();
        let members = group.flat_map(|group| group.members.values());
        let ids = members.map(|member| member.client_id.clone());
        ids.sorted().dedup().collect()
    }

    /// The members to tell now that their group has changed.
    ///
    /// N members that join or leave together would cause N² / 2 notices, each of which makes a client fetch the list
    /// of members. A large group therefore pauses a millisecond per member between notices; see [`Self::take_postponed`].
    pub(crate) fn members_to_notify(&mut self, name: &str, now: Timestamp) -> Vec<C> {
        let group = self.groups.get_mut(name);
        let Some(group) = group.filter(|group| group.model != MessageModel::Broadcasting) else {
            return Vec::new();
        };
        let size = group.members.len();
        let pause = 0..(size as i64).min(NOTICE_PAUSE_MILLIS_MAX);
        if size > SMALL_GROUP_MAX
            && group
                .notified
                .is_some_and(|at| pause.contains(&now.since(at)))
        {
            self.postponed.insert(name.to_owned());
            return Vec::new();
        }
        self.postponed.remove(name);
        group.notified = Some(now);
        group
            .members
            .values()
            .map(|member| member.channel.clone())
            .collect()
    }

    /// The groups for which [`Self::members_to_notify`] must be called again.
    pub(crate) fn take_postponed(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.postponed)
    }

    /// The member with a client id.
    #[must_use]
    pub(crate) fn member(&self, group: &str, client_id: &str) -> Option<Member<C>> {
        self.groups
            .get(group)?
            .members
            .values()
            .find(|m| m.client_id == client_id)
            .cloned()
    }

    /// A snapshot of one group.
    #[must_use]
    pub(crate) fn view(&self, group: &str) -> Option<GroupView<C>> {
        let group = self.groups.get(group)?;
        Some(GroupView {
            consume_type: group.consume_type,
            model: group.model,
            from_where: group.from_where,
            members: group.members.values().cloned().collect(),
            subscriptions: group
                .subscriptions
                .iter()
                .map(|(topic, sub)| (topic.clone(), sub.data.clone()))
                .collect(),
        })
    }

    /// Groups that subscribe to a topic.
    #[must_use]
    pub(crate) fn groups_of(&self, topic: &str) -> Vec<String> {
        let from = self.readers.0.range((topic.to_owned(), String::new())..);
        from.take_while(|(read, _)| read == topic)
            .map(|(_, group)| group.clone())
            .collect()
    }

    /// Every group that is online, with what it consumes.
    pub(crate) fn subscribed(&self) -> impl Iterator<Item = (String, Subscribed)> {
        self.groups.iter().map(|(name, group)| {
            let topics = group.subscriptions.keys().cloned().collect();
            let model = group.model;
            (name.clone(), Subscribed { model, topics })
        })
    }

    /// How many members of each kind there are.
    #[must_use]
    pub(crate) fn kinds(&self) -> BTreeMap<MemberKind, usize> {
        let mut kinds = BTreeMap::new();
        for (name, group) in &self.groups {
            for member in group.members.values() {
                let kind = MemberKind {
                    group: name.clone(),
                    language: member.language.name(),
                    version: member.version,
                    consume_type: group.consume_type,
                };
                *kinds.entry(kind).or_default() += 1;
            }
        }
        kinds
    }
}

/// Newer subscriptions replace older ones; topics that a full heartbeat leaves out are dropped.
fn subscribe(
    table: &mut HashMap<String, Subscription>,
    readers: &mut Readers,
    group: &str,
    list: &[SubscriptionData],
    now: Timestamp,
) -> bool {
    let mut changed = false;
    for data in list {
        if let Some(old) = table.get_mut(&data.topic) {
            if data.sub_version > old.data.sub_version {
                changed |= data.sub_string != old.data.sub_string;
                old.data = data.clone();
            }
            old.seen = now;
        } else {
            changed = true;
            readers.add(&data.topic, group);
            table.insert(
                data.topic.clone(),
                Subscription {
                    data: data.clone(),
                    seen: now,
                },
            );
        }
    }
    let before = table.len();
    let kept: HashSet<&str> = list.iter().map(|data| data.topic.as_str()).collect();
    for (topic, _) in table.extract_if(|topic, _| !kept.contains(topic.as_str())) {
        readers.remove(topic, group);
    }
    changed || table.len() < before
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: i64) -> Timestamp {
        Timestamp::from_millis(millis)
    }

    fn sub(topic: &str, version: i64) -> SubscriptionData {
        SubscriptionData {
            topic: topic.to_owned(),
            sub_version: version,
            sub_string: "*".to_owned(),
            ..SubscriptionData::default()
        }
    }

    fn beat(
        connection: u64,
        millis: i64,
        subscriptions: Option<&[SubscriptionData]>,
    ) -> Heartbeat<'_, u64> {
        Heartbeat {
            fingerprint: 0,
            connection,
            member: Member {
                client_id: format!("c{connection}"),
                language: Language::Java,
                version: 479,
                channel: connection,
                seen: at(millis),
            },
            consume_type: ConsumeType::default(),
            model: MessageModel::default(),
            from_where: ConsumeFromWhere::default(),
            subscriptions,
        }
    }

    #[test]
    fn a_new_member_and_a_new_subscription_are_changes_and_a_repeat_is_none() {
        let mut table = Consumers::default();
        let subs = [sub("t", 1)];
        let change = table.heartbeat("g", beat(1, 0, Some(&subs)));
        assert_eq!(
            change,
            GroupChange {
                members: true,
                subscriptions: true
            }
        );
        assert!(!table.heartbeat("g", beat(1, 1, Some(&subs))).any());
        assert!(table.heartbeat("g", beat(2, 1, Some(&subs))).members);
        assert_eq!(table.client_ids("g"), ["c1", "c2"]);
    }

    #[test]
    fn a_heartbeat_without_subscriptions_keeps_those_known_from_expiring() {
        let mut table = Consumers::default();
        table.heartbeat("g", beat(1, 0, Some(&[sub("t", 1)])));
        table.heartbeat("g", beat(1, 600_000, None));
        table.expire(at(600_001), 120_000, 600_000);
        assert!(matches!(table.subscription("g", "t"), Found::Yes(_)));
    }

    #[test]
    fn a_client_that_beats_only_for_one_group_expires_from_the_other() {
        let mut table = Consumers::default();
        table.heartbeat("a", beat(1, 0, None));
        table.heartbeat("b", beat(1, 0, None));
        table.heartbeat("a", beat(1, 120_000, None));
        assert_eq!(table.expire(at(120_001), 120_000, 600_000), ["b"]);
        assert!(table.view("a").is_some() && table.view("b").is_none());
    }

    #[test]
    fn an_older_subscription_does_not_replace_a_newer_one() {
        let mut table = Consumers::default();
        table.heartbeat("g", beat(1, 0, Some(&[sub("t", 5)])));
        table.heartbeat("g", beat(1, 0, Some(&[sub("t", 4)])));
        let found = table.subscription("g", "t");
        assert!(matches!(found, Found::Yes(subscription) if subscription.sub_version == 5));
    }

    #[test]
    fn a_topic_lists_a_group_only_until_its_subscription_ends_in_any_way() {
        let mut table = Consumers::default();
        let both = [sub("t", 1), sub("t2", 1)];
        for (group, millis) in [
            ("kept", 9),
            ("left", 9),
            ("moved", 9),
            ("old", 6),
            ("silent", 0),
        ] {
            table.heartbeat(group, beat(1, millis, Some(&both)));
        }
        table.leave("left", 1);
        table.heartbeat("moved", beat(1, 9, Some(&both[1..])));
        table.expire(at(10), 5, 100);
        assert_eq!(table.groups_of("t"), ["kept", "old"]);
        table.expire(at(10), 5, 2);
        assert_eq!(table.groups_of("t2"), ["kept", "moved"]);
        table.leave_all(1);
        assert!(table.readers.0.is_empty());
    }

    #[test]
    fn a_closed_connection_leaves_every_group() {
        let mut table = Consumers::default();
        table.heartbeat("a", beat(1, 0, None));
        table.heartbeat("b", beat(1, 0, None));
        let mut left = table.leave_all(1);
        left.sort();
        assert_eq!(left, ["a", "b"]);
        assert!(table.kinds().is_empty());
    }

    #[test]
    fn a_connection_is_listed_only_for_the_groups_that_it_is_still_in() {
        let mut table = Consumers::default();
        for (group, connection, millis) in [
            ("silent", 1, 0),
            ("left", 1, 9),
            ("kept", 1, 9),
            ("other", 2, 9),
        ] {
            table.heartbeat(group, beat(connection, millis, None));
        }
        table.expire(at(10), 5, 5);
        table.leave("left", 1);
        assert_eq!(table.leave_all(1), ["kept"]);
        assert_eq!(table.leave_all(2), ["other"]);
        assert!(table.joined.is_empty());
    }

    #[test]
    fn a_small_group_hears_of_each_change_and_a_large_one_of_many_together() {
        let mut table = Consumers::default();
        for size in 1..=1000 {
            table.heartbeat("g", beat(size as u64, 0, None));
            let expected = if size <= SMALL_GROUP_MAX { size } else { 0 };
            assert_eq!(table.members_to_notify("g", at(0)).len(), expected);
        }
        for (millis, expected) in [(999, 0), (1000, 1000)] {
            assert!(table.take_postponed().contains("g"));
            assert_eq!(table.members_to_notify("g", at(millis)).len(), expected);
        }
        assert!(table.take_postponed().is_empty());
        let after_clock_step = table.members_to_notify("g", at(500));
        assert_eq!(after_clock_step.len(), 1000);
    }
}

//! Producer groups with live members (`ProducerManager`).

use std::collections::{BTreeMap, BTreeSet, HashMap};

use rmq_types::Timestamp;

use super::Member;

/// Most groups that one connection may be in.
pub(crate) const GROUPS_OF_A_CONNECTION_MAX: usize = 1024;

/// All groups.
#[derive(Debug)]
pub(crate) struct Producers<C> {
    groups: HashMap<String, BTreeMap<u64, Member<C>>>,
    /// The groups of each connection.
    of: HashMap<u64, BTreeSet<String>>,
    /// Connection and group of the members with each client id.
    named: HashMap<String, BTreeSet<(u64, String)>>,
}

impl<C> Default for Producers<C> {
    fn default() -> Self {
        Self {
            groups: HashMap::new(),
            of: HashMap::new(),
            named: HashMap::new(),
        }
    }
}

impl<C: Clone> Producers<C> {
    /// Takes a heartbeat of one group; `false` if the connection is in as many groups as it may be.
    #[must_use]
    pub(crate) fn heartbeat(&mut self, group: &str, connection: u64, producer: Member<C>) -> bool {
        let own = self.of.entry(connection).or_default();
        if !own.contains(group) {
            if own.len() >= GROUPS_OF_A_CONNECTION_MAX {
                return false;
            }
            own.insert(group.to_owned());
        }
        let before = self.member(group, connection);
        if before.is_none_or(|before| before.client_id != producer.client_id) {
            self.take_out(group, connection);
            let places = self.named.entry(producer.client_id.clone()).or_default();
            places.insert((connection, group.to_owned()));
        }
        self.groups
            .entry(group.to_owned())
            .or_default()
            .insert(connection, producer);
        true
    }

    /// Whether no producer is online.
    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// The groups that a connection is in.
    pub(crate) fn memberships(&self, connection: u64) -> Vec<(String, Member<C>)> {
        let groups = self.of.get(&connection).into_iter().flatten();
        let membership =
            |group: &String| Some((group.clone(), self.member(group, connection)?.clone()));
        groups.filter_map(membership).collect()
    }

    /// Takes a connection out of every group.
    pub(crate) fn leave_all(&mut self, connection: u64) {
        for group in self.of.remove(&connection).unwrap_or_default() {
            self.take_out(&group, connection);
        }
    }

    /// Takes a connection out of one group.
    pub(crate) fn leave(&mut self, group: &str, connection: u64) {
        self.take_out(group, connection);
        self.forget(group, connection);
    }

    fn member(&self, group: &str, connection: u64) -> Option<&Member<C>> {
        self.groups.get(group)?.get(&connection)
    }

    fn take_out(&mut self, group: &str, connection: u64) {
        let Some(members) = self.groups.get_mut(group) else {
            return;
        };
        let Some(gone) = members.remove(&connection) else {
            return;
        };
        if members.is_empty() {
            self.groups.remove(group);
        }
        if let Some(places) = self.named.get_mut(&gone.client_id) {
            places.remove(&(connection, group.to_owned()));
            if places.is_empty() {
                self.named.remove(&gone.client_id);
            }
        }
    }

    fn forget(&mut self, group: &str, connection: u64) {
        if let Some(own) = self.of.get_mut(&connection) {
            own.remove(group);
            if own.is_empty() {
                self.of.remove(&connection);
            }
        }
    }

    /// Drops members silent for `millis`.
    pub(crate) fn expire(&mut self, now: Timestamp, millis: i64) {
        let mut silent = Vec::new();
        for (group, members) in &self.groups {
            let gone = members
                .iter()
                .filter(|(_, member)| now.since(member.seen) > millis);
            silent.extend(gone.map(|(connection, _)| (group.clone(), *connection)));
        }
        for (group, connection) in silent {
            self.leave(&group, connection);
        }
    }

    /// The members of a group; `None`: nobody is online.
    #[must_use]
    pub(crate) fn members(&self, group: &str) -> Option<Vec<Member<C>>> {
        self.groups
            .get(group)
            .map(|members| members.values().cloned().collect())
    }

    /// The producer with a client id, in whatever group, on its newest allowed connection: an older one may be dead.
    #[must_use]
    pub(crate) fn by_client_id(
        &self,
        client_id: &str,
        is_allowed: impl Fn(&C) -> bool,
    ) -> Option<Member<C>> {
        let places = self.named.get(client_id)?.iter().rev();
        let mut producers =
            places.filter_map(|(connection, group)| self.member(group, *connection));
        producers.find(|one| is_allowed(&one.channel)).cloned()
    }

    /// Every group with its members.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, Vec<&Member<C>>)> {
        self.groups
            .iter()
            .map(|(name, members)| (name.as_str(), members.values().collect()))
    }

    /// How many producers of each language and version there are.
    #[must_use]
    pub(crate) fn kinds(&self) -> BTreeMap<(&'static str, i32), usize> {
        let mut kinds = BTreeMap::new();
        for producer in self.groups.values().flat_map(BTreeMap::values) {
            let kind = (producer.language.name(), producer.version);
            *kinds.entry(kind).or_default() += 1;
        }
        kinds
    }
}

#[cfg(test)]
mod tests {
    use rmq_protocol::remoting::Language;

    use super::*;

    fn producer(seen: i64) -> Member<()> {
        Member {
            client_id: "c".to_owned(),
            language: Language::Java,
            version: 479,
            channel: (),
            seen: Timestamp::from_millis(seen),
        }
    }

    #[test]
    fn a_silent_producer_goes_and_a_closed_connection_goes_at_once() {
        let mut table = Producers::default();
        assert!(table.heartbeat("g", 1, producer(0)));
        assert!(table.heartbeat("g", 2, producer(100)));
        table.expire(Timestamp::from_millis(150), 100);
        assert_eq!(table.members("g").unwrap().len(), 1);
        table.leave_all(2);
        assert!(table.members("g").is_none());
    }

    #[test]
    fn a_client_id_leads_to_its_newest_connection_for_as_long_as_that_is_in_a_group() {
        let mut table = Producers::default();
        for (group, connection) in [("g", 2), ("h", 2), ("z", 1)] {
            assert!(table.heartbeat(group, connection, producer(connection as i64)));
        }
        let found = |table: &Producers<()>| {
            table
                .by_client_id("c", |()| true)
                .map(|one| one.seen.millis())
        };
        assert_eq!(found(&table), Some(2));
        table.leave("h", 2);
        assert_eq!(found(&table), Some(2));
        table.leave_all(2);
        assert_eq!(found(&table), Some(1));
        table.expire(Timestamp::from_millis(1000), 100);
        assert_eq!(found(&table), None);
        assert!(table.named.is_empty());
    }

    #[test]
    fn a_producer_that_changes_its_client_id_is_found_by_the_new_one_only() {
        let mut table = Producers::default();
        let renamed = Member {
            client_id: "d".to_owned(),
            ..producer(0)
        };
        assert!(table.heartbeat("g", 1, producer(0)));
        assert!(table.heartbeat("g", 1, renamed));
        assert!(
            table.by_client_id("c", |()| true).is_none()
                && table.by_client_id("d", |()| true).is_some()
        );
        table.leave_all(1);
        assert!(table.named.is_empty());
    }

    #[test]
    fn a_connection_is_in_a_bounded_number_of_groups_whatever_it_names() {
        let mut table = Producers::default();
        for number in 0..GROUPS_OF_A_CONNECTION_MAX {
            assert!(table.heartbeat(&format!("g{number}"), 1, producer(0)));
        }
        assert!(!table.heartbeat("one more", 1, producer(0)));
        assert!(table.members("one more").is_none());
        assert!(table.heartbeat("g0", 1, producer(1)), "one it is in");
        assert!(
            table.heartbeat("one more", 2, producer(0)),
            "another connection"
        );
        table.leave("g0", 1);
        assert!(
            table.heartbeat("one more", 1, producer(0)),
            "there is room again"
        );
        table.expire(Timestamp::from_millis(1000), 100);
        assert!(
            table.groups.is_empty() && table.of.is_empty() && table.named.is_empty(),
            "nothing stays behind"
        );
    }
}

//! Draws lives from a seed, and counts the pairs that they cover.
//!
//! **Invariant:** pure. A pair is covered when a change directly follows another, or meets unread messages of a kind
//! that were sent since the last change. Draws prefer the pairs that are still missing.

use super::shape::{Binary, Course};
use super::step::{Change, Event, Kind, Life, Step, Topic};
use crate::suite::fixtures::chance::Chance;
use crate::suite::fixtures::delivery::Habit;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// Changes after which a cluster is replaced, so that a failure is quick to repeat.
const CHANGES_PER_LIFE: usize = 12;
/// Of the changes, those after which the volumes fill.
const FILL_PERCENT: u64 = 6;

/// The name of a change or of a kind of message, and that of the change after it.
pub(super) type Pair = (String, String);

fn of_kind(kind: Kind, change: Change) -> Pair {
    (format!("{kind:?}"), change.verb())
}

pub(super) fn pairs_of(life: &Life) -> BTreeSet<Pair> {
    let (mut pairs, mut last, mut unread) = (BTreeSet::new(), None, Vec::new());
    for (_, step) in life.played() {
        match step {
            Step::Send(kind, _) => unread.push(kind),
            Step::Change(change) => {
                pairs.extend(
                    last.replace(change)
                        .map(|last| (last.verb(), change.verb())),
                );
                pairs.extend(unread.drain(..).map(|kind| of_kind(kind, change)));
            }
            Step::Jobs | Step::Workers(_) => {}
            _ => unread.clear(),
        }
    }
    pairs
}

/// The beginning of a life that covers a pair: the changes before its start, and the two after it.
type Opening = (Vec<Change>, [Change; 2]);

/// Only an opening can have the upgrade, because a life with one begins with the last release.
fn first_course(pair: [Change; 2]) -> Course {
    Course::new(if pair.contains(&Change::Upgrade) {
        Binary::LastRelease
    } else {
        Binary::Tested
    })
}

fn course_of((before, pair): &Opening) -> Option<Course> {
    let started = after(first_course(*pair), before)?.after(Step::Start)?;
    after(started, pair).and(Some(started))
}

fn after(course: Course, changes: &[Change]) -> Option<Course> {
    changes
        .iter()
        .try_fold(course, |course, change| course.after(Step::Change(*change)))
}

#[derive(Debug)]
pub(super) struct Draw {
    chance: Chance,
    changes: Vec<Change>,
    openings: BTreeMap<Pair, Opening>,
    /// The possible pairs that no life has covered yet.
    pub(super) missing: BTreeSet<Pair>,
}

impl Draw {
    pub(super) fn new(seed: u64, upgrades: bool) -> Self {
        let mut changes = Change::all();
        changes.retain(|it| upgrades || *it != Change::Upgrade);
        // Each of two changes needs at most one change before the start.
        let pairs: Vec<[Change; 2]> = changes
            .iter()
            .flat_map(|a| changes.iter().map(|b| [*a, *b]))
            .collect();
        let mut setups = vec![Vec::new()];
        setups.extend(changes.iter().map(|it| vec![*it]));
        setups.extend(pairs.iter().map(|it| it.to_vec()));
        let mut openings = BTreeMap::new();
        for pair in pairs {
            let mut tried = setups.iter().map(|before| (before.clone(), pair));
            if let Entry::Vacant(entry) = openings.entry((pair[0].verb(), pair[1].verb()))
                && let Some(opening) = tried.find(|it| course_of(it).is_some())
            {
                entry.insert(opening);
            }
        }
        let kinds = changes
            .iter()
            .flat_map(|change| Kind::ALL.map(|kind| of_kind(kind, *change)));
        let missing = openings.keys().cloned().chain(kinds).collect();
        Self {
            chance: Chance(seed),
            changes,
            openings,
            missing,
        }
    }

    /// Lives that have so many changes together, and at least two each.
    pub(super) fn lives(&mut self, mut changes: usize) -> Vec<Life> {
        let mut lives = Vec::new();
        while changes > 0 {
            let life = self.life(changes.clamp(2, CHANGES_PER_LIFE));
            changes = changes.saturating_sub(life.changes());
            lives.push(life);
        }
        lives
    }

    /// The same lives, half of them with workers that change, and some with volumes that fill.
    pub(super) fn lives_with_workers(&mut self, changes: usize) -> Vec<Life> {
        let lives = self.lives(changes);
        lives.iter().map(|life| self.with_workers(life)).collect()
    }

    /// Adds steps only where they leave the life's pairs as they are.
    fn with_workers(&mut self, life: &Life) -> Life {
        let has_workers = self.chance.below(2) == 0;
        let mut steps = Vec::new();
        for &step in life.steps() {
            let is_change = matches!(step, Step::Change(_));
            if has_workers && (is_change || matches!(step, Step::Event(_))) {
                steps.push(Step::Workers(self.chance.pick(&Habit::ALL)));
                if self.chance.below(2) == 0 {
                    steps.push(Step::Jobs);
                }
            }
            steps.push(step);
            if is_change && self.chance.below(100) < FILL_PERCENT {
                let waiting = [Kind::Delayed, Kind::Timer, Kind::Retried, Kind::InFlight];
                let send = Step::Send(self.chance.pick(&waiting), Topic::Orders);
                steps.extend(has_workers.then_some(Step::Jobs));
                steps.extend([send, Step::Event(Event::Fill)]);
            }
        }
        Life::of(steps)
    }

    fn life(&mut self, changes: usize) -> Life {
        let (before, pair) = self.opening();
        let mut draft = Draft {
            course: first_course(pair),
            steps: Vec::new(),
        };
        draft.add(before.into_iter().map(Step::Change).chain([Step::Start]));
        let mut last = None;
        for index in 0..changes {
            let change = pair
                .get(index)
                .copied()
                .unwrap_or_else(|| self.change(draft.course, last));
            let step = Step::Change(change);
            self.pass_time(&mut draft, step, index == 0 || change == Change::Upgrade);
            self.send(&mut draft, change);
            draft.add([step]);
            if let Some(last) = last.replace(change) {
                self.missing.remove(&(last.verb(), change.verb()));
            }
        }
        Life::of(draft.steps)
    }

    /// For a missing pair. Those that end in an upgrade come first, because only an opening covers them.
    fn opening(&mut self) -> Opening {
        let mut all: Vec<_> = self.openings.iter().collect();
        self.chance.shuffle(&mut all);
        all.sort_by_key(|(pair, (_, [_, second]))| {
            let is_missing = self.missing.contains(*pair);
            (!is_missing, !(is_missing && *second == Change::Upgrade))
        });
        let mut opening = all[0].1.clone();
        for (change, percent) in [
            (Change::ArchiveOn, 80),
            (Change::LengthenRetention(Topic::Audit), 80),
            (Change::RetainByDefault, 20),
            (Change::AddGroup, 20),
            (Change::KeepOrder, 15),
            (Change::Bound, 30),
            (Change::SwitchMode, 15),
        ] {
            opening.0.push(change);
            if self.chance.below(100) >= percent || course_of(&opening).is_none() {
                opening.0.pop();
            }
        }
        opening
    }

    /// One that covers a missing pair, or else leads to one.
    fn change(&mut self, course: Course, last: Option<Change>) -> Change {
        self.chance.shuffle(&mut self.changes);
        let is_missing = |a: Change, b: Change| self.missing.contains(&(a.verb(), b.verb()));
        let rank = |change: &Change| {
            let next = after(course, &[*change])?;
            let leads_on =
                |then: &Change| after(next, &[*then]).is_some() && is_missing(*change, *then);
            let covers = last.is_some_and(|last| is_missing(last, *change));
            // Small clusters restart sooner.
            let is_small = next.shape.groups * (next.shape.replicas + 1) <= 3;
            Some((covers, self.changes.iter().any(leads_on), is_small))
        };
        self.changes
            .iter()
            .copied()
            .max_by_key(rank)
            .unwrap_or(Change::Reapply)
    }

    fn pass_time(&mut self, draft: &mut Draft, next: Step, is_empty: bool) {
        if is_empty {
            // Most lives begin with history that is only in the bucket.
            draft.add([Topic::Orders, Topic::Audit].map(|it| Step::Send(Kind::Batch, it)));
            draft.add([Step::Send(Kind::Lite, Topic::Sessions)]);
        }
        let old = if is_empty { 70 } else { 10 };
        for (step, percent) in [
            (Step::Read, 20),
            (Step::Event(Event::Expire), old),
            (Step::Event(Event::Compact), 5),
            (Step::Event(Event::PassGrace), 5),
            (Step::Event(Event::PassWindow), old / 2),
            (Step::Event(Event::Outage), 5),
            (Step::Event(Event::Restart), 4),
            (Step::Event(Event::Kill), 6),
            (Step::Event(Event::Squeeze), 5),
        ] {
            let keeps_next = draft.course.after(step).and_then(|it| it.after(next));
            let same = |it: Option<Course>| it.map(|it| it.shape);
            if self.chance.below(100) < percent
                && same(keeps_next) == same(draft.course.after(next))
            {
                draft.add([step]);
            }
        }
    }

    /// Two kinds, to the topic of the next change if it takes them.
    fn send(&mut self, draft: &mut Draft, next: Change) {
        let (mut kinds, mut topics) = (Kind::ALL, Topic::ALL);
        self.chance.shuffle(&mut kinds);
        self.chance.shuffle(&mut topics);
        kinds.sort_by_key(|kind| !self.missing.contains(&of_kind(*kind, next)));
        topics.sort_by_key(|topic| next.topic() != Some(*topic));
        let course = draft.course;
        let to = after(course, &[next]).unwrap_or(course).shape;
        let changes_list = |topic| course.shape.changes_list(to, topic);
        // A list waits for its last change and for unread lite topics. If the consumers had to catch up after these
        // sends, the change would meet no message.
        if Topic::ALL.into_iter().any(changes_list) {
            draft.add([Step::Read]);
        }
        let kinds = kinds
            .into_iter()
            .filter(|kind| *kind != Kind::Lite || !changes_list(Topic::Sessions));
        let sends = kinds.filter_map(|kind| {
            let mut sends = topics.into_iter().map(|topic| Step::Send(kind, topic));
            Some((kind, sends.find(|send| course.after(*send).is_some())?))
        });
        for (kind, send) in sends.take(2) {
            self.missing.remove(&of_kind(kind, next));
            draft.add([send]);
        }
    }
}

struct Draft {
    course: Course,
    steps: Vec<Step>,
}

impl Draft {
    /// Adds those of the steps that are possible.
    fn add(&mut self, steps: impl IntoIterator<Item = Step>) {
        for step in steps {
            if let Some(next) = self.course.after(step) {
                self.course = next;
                self.steps.push(step);
            }
        }
    }
}

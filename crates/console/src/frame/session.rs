//! Who is logged in, and who has failed to log in too often. Both are bounded and in memory only.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

pub(super) const SESSIONS_MAX: usize = 2000;
const SESSIONS_PER_USER_MAX: usize = 16;
const IDLE_MAX: Duration = Duration::from_hours(1);
const AGE_MAX: Duration = Duration::from_hours(12);

const FAILURES_MAX: u32 = 10;
const FAILURE_WINDOW: Duration = Duration::from_mins(1);
const THROTTLED_MAX: usize = 4096;

struct Session<T> {
    user: String,
    login: T,
    started: Instant,
    used: Instant,
}

pub(super) struct Sessions<T>(HashMap<String, Session<T>>);

impl<T: Clone> Sessions<T> {
    pub(super) fn new() -> Self {
        Self(HashMap::new())
    }

    /// Whether there was room. A user with many sessions gives up its least recently used one, never another user's.
    pub(super) fn insert(&mut self, key: String, user: &str, login: T, now: Instant) -> bool {
        self.expire(now);
        let own = || self.0.iter().filter(|(_, session)| session.user == user);
        let oldest = own().min_by_key(|(_, session)| session.used);
        if let Some((oldest, _)) = oldest.filter(|_| own().count() >= SESSIONS_PER_USER_MAX) {
            let oldest = oldest.clone();
            self.0.remove(&oldest);
        } else if self.0.len() >= SESSIONS_MAX {
            return false;
        }
        self.0.insert(
            key,
            Session {
                user: user.to_owned(),
                login,
                started: now,
                used: now,
            },
        );
        true
    }

    fn expire(&mut self, now: Instant) {
        self.0
            .retain(|_, session| now < session.used + IDLE_MAX && now < session.started + AGE_MAX);
    }

    /// Each session's user and login, and how long it has been idle.
    pub(super) fn all(&mut self, now: Instant) -> impl Iterator<Item = (&str, &T, Duration)> {
        self.expire(now);
        let sessions = self.0.values();
        sessions.map(move |it| (it.user.as_str(), &it.login, now.duration_since(it.used)))
    }

    pub(super) fn remove_user(&mut self, user: &str) {
        self.0.retain(|_, session| session.user != user);
    }

    pub(super) fn get(&mut self, key: &str, now: Instant) -> Option<T> {
        self.expire(now);
        let session = self.0.get_mut(key)?;
        session.used = now;
        Some(session.login.clone())
    }

    pub(super) fn remove(&mut self, key: &str) -> Option<T> {
        self.0.remove(key).map(|session| session.login)
    }
}

/// Slows down the guessing of passwords.
#[derive(Default)]
pub(super) struct Throttle(HashMap<String, (Instant, u32)>);

impl Throttle {
    /// Counts an attempt as failed until it is forgiven, so that parallel attempts count too.
    pub(super) fn admit(&mut self, key: &str, now: Instant) -> bool {
        self.0.retain(|_, (since, _)| now < *since + FAILURE_WINDOW);
        if self.0.len() >= THROTTLED_MAX && !self.0.contains_key(key) {
            // A flood of names must neither lock others out nor free the most suspect entries.
            let least = self
                .0
                .iter()
                .min_by_key(|(_, (_, failures))| *failures)
                .map(|(key, _)| key.clone());
            self.0.remove(&least.unwrap_or_default());
        }
        let (_, failures) = self.0.entry(key.to_owned()).or_insert((now, 0));
        let is_admitted = *failures < FAILURES_MAX;
        *failures += u32::from(is_admitted);
        is_admitted
    }

    /// Takes back one attempt.
    pub(super) fn forgive(&mut self, key: &str) {
        if let Some((_, failures)) = self.0.get_mut(key) {
            *failures = failures.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_ends_when_it_is_idle_or_old() {
        let (mut sessions, start) = (Sessions::new(), Instant::now());
        sessions.insert("idle".into(), "a", (), start);
        sessions.insert("busy".into(), "a", (), start);
        for step in 1..24 {
            assert!(sessions.get("busy", start + step * IDLE_MAX / 2).is_some());
            assert_eq!(sessions.0.contains_key("idle"), step < 2);
        }
        assert!(sessions.get("busy", start + AGE_MAX).is_none());
    }

    #[test]
    fn many_logins_of_one_user_do_not_end_the_sessions_of_others() {
        let (mut sessions, now) = (Sessions::new(), Instant::now());
        sessions.insert("other".into(), "a", (), now);
        for key in 0..1000 {
            sessions.insert(key.to_string(), "b", (), now);
        }
        assert!(sessions.get("other", now).is_some());
        assert_eq!(sessions.0.len(), SESSIONS_PER_USER_MAX + 1);
    }

    #[test]
    fn ten_failures_block_one_name_for_a_minute() {
        let (mut throttle, now) = (Throttle::default(), Instant::now());
        assert_eq!((0..20).filter(|_| throttle.admit("a", now)).count(), 10);
        assert!(throttle.admit("b", now));
        assert!(throttle.admit("a", now + FAILURE_WINDOW));
    }

    #[test]
    fn a_full_table_refuses_a_login_and_logs_nobody_out() {
        let (mut sessions, now) = (Sessions::new(), Instant::now());
        for person in 0..=SESSIONS_MAX {
            let name = person.to_string();
            assert_eq!(
                sessions.insert(name.clone(), &name, (), now),
                person < SESSIONS_MAX
            );
        }
        assert_eq!(sessions.all(now).count(), SESSIONS_MAX);
        assert!(sessions.insert("later".into(), "a", (), now + IDLE_MAX));
    }
}

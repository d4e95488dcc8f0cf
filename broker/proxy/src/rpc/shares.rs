//! Each user's half of a limit of the proxy. Clients without a user share the whole.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::proto::v2::Code;
use crate::rules::refusal::Refusal;

#[derive(Debug, Default)]
pub(super) struct Shares(Mutex<HashMap<Option<String>, Arc<Semaphore>>>);

impl Shares {
    pub(super) fn take(
        &self,
        user: Option<&str>,
        (key, max): (&str, usize),
        seats: usize,
    ) -> Result<OwnedSemaphorePermit, Refusal> {
        let new = || Arc::new(Semaphore::new(user.map_or(max, |_| max.div_ceil(2))));
        let mut users = self.0.lock();
        let share = Arc::clone(users.entry(user.map(str::to_owned)).or_insert_with(new));
        share.try_acquire_many_owned(seats as u32).map_err(|_| {
            let text = format!("this user has reached its share of {key}={max}; use fewer clients or raise the limit");
            Refusal::new(Code::TooManyRequests, text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_gets_half_of_a_limit_and_gets_back_what_it_releases() {
        let shares = Shares::default();
        let take = |user, seats| shares.take(user, ("grpcClientsMax", 4), seats);
        let held = take(Some("a"), 2).unwrap();
        assert!(
            take(Some("a"), 1)
                .unwrap_err()
                .message
                .contains("grpcClientsMax=4")
        );
        assert!(take(Some("b"), 2).is_ok() && take(None, 4).is_ok());
        drop(held);
        assert!(take(Some("a"), 2).is_ok());
    }
}

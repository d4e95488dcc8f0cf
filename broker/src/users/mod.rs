//! Changes, replicates and re-encrypts the users that `shared::access` checks requests against.
//!
//! Each part of a user has a time, and a deletion leaves a record. Masters merge the other groups' tables
//! (`users/copy.rs`).
//!
//! **Invariant:** only a master with complete tables changes users, and only while every member can store them.

pub(crate) mod acl;
mod copy;
mod metrics;
pub(crate) mod requests;

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use ring::rand::SystemRandom;
use rmq_auth::{Sealer, StoredUser};
use rmq_locks::{Mutex, rank};
use rmq_requests::peer::GET_USER_TABLE;

use crate::{
    config::access::read_keys,
    files::{LoadError, PersistError},
    metadata::ConfigTable,
    metrics::Page,
    shared::{Answer, Call, Failure, Needs, OptionalTable, Promotion, Shared, Subsystem, success},
};

/// The feature's state.
#[derive(Debug)]
pub(crate) struct Users {
    shared: Arc<Shared>,
    /// Held from reading a user until its change is stored.
    editing: Mutex<(), rank::Feature>,
    /// Some passwords may be encrypted with another key than the first.
    needs_resealing: AtomicBool,
    /// Why the key file was last rejected.
    key_problem: Mutex<Option<String>>,
    others: copy::OtherGroups,
}

impl Users {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        shared.attach_table(&shared.access.table);
        Self {
            shared,
            editing: Mutex::default(),
            needs_resealing: AtomicBool::new(true),
            key_problem: Mutex::default(),
            others: copy::OtherGroups::default(),
        }
    }

    /// A broker without keys can store no user.
    fn has_keys(&self) -> bool {
        !self.shared.access.directory().keys.is_empty()
    }

    /// Replaces a user by what `change` makes of it; `None` is a user that does not exist.
    fn edit(
        &self,
        call: &Call<'_>,
        name: &str,
        change: impl FnOnce(Option<&StoredUser>, Sealer<'_>) -> Result<Option<StoredUser>, Failure>,
    ) -> Answer {
        rmq_auth::check_username(name).map_err(invalid)?;
        self.shared.role.check_tables_complete()?;
        let (_editing, access) = (self.editing.lock(), &self.shared.access);
        let directory = access.directory();
        if directory.is_configured(name) {
            return Err(Failure::no_permission(format!(
                "the user {name} is defined in the broker's configuration; change it there"
            )));
        }
        let (record, now) = (self.table().get(name), self.shared.now());
        let old = record
            .as_deref()
            .filter(|user| !user.revision().is_deleted());
        let new = change(
            old,
            Sealer {
                keys: &directory.keys,
                random: &SystemRandom::new(),
            },
        )?;
        let next = match new {
            Some(user) if Some(&user) == old => return Ok(success()),
            Some(user) => user.revised(record.as_deref(), now),
            None if old.is_none() && !self.has_keys() => return Ok(success()),
            // Recorded even for an unknown user, which a group that is away may have.
            None => StoredUser::deleted(name, record.as_deref(), now),
        };
        self.begin_change()?;
        self.table().check_fits(&next).map_err(Failure::parameter)?;
        self.table().store(vec![next], self.shared.agreed())?;
        access.spare(call.conn.id(), name);
        access.refresh();
        access
            .audit
            .changed(&access.event(call), &format!("User:{name}"));
        Ok(success())
    }

    fn begin_change(&self) -> Result<(), Failure> {
        if let Some(replication) = self.shared.role.member() {
            let epoch = i64::from(replication.epoch().get());
            self.shared.role.refuses(Needs::Users).map_or(Ok(()), Err)?;
            self.table().lead(epoch, self.shared.now())?;
        }
        Ok(())
    }

    fn reload_keys(&self) {
        let outcome = read_keys(&self.shared.settings.get())
            .and_then(|keys| self.shared.access.replace_keys(keys));
        let mut reported = self.key_problem.lock();
        match &outcome {
            Ok(true) => {
                tracing::info!("reloaded authKeyFile");
                self.needs_resealing.store(true, Ordering::Relaxed);
            }
            Err(problem) if reported.as_ref() != Some(problem) => {
                tracing::error!(%problem, "keeping the previous password keys");
            }
            _ => {}
        }
        *reported = outcome.err();
    }

    fn reseal(&self) -> Result<(), Failure> {
        self.shared.role.check_tables_complete()?;
        let _editing = self.editing.lock();
        let (directory, random) = (self.shared.access.directory(), SystemRandom::new());
        let mut changed = Vec::new();
        for user in self.table().snapshot().1 {
            let resealed = user
                .resealed(Sealer {
                    keys: &directory.keys,
                    random: &random,
                })
                .map_err(invalid)?;
            if resealed != *user {
                changed.push(resealed);
            }
        }
        if !changed.is_empty() {
            let users = changed.len();
            self.begin_change()?;
            self.table().put(changed, self.shared.now())?;
            self.shared.access.refresh();
            tracing::info!(
                users,
                "encrypted all passwords with the first key of authKeyFile"
            );
        }
        Ok(())
    }
}

fn invalid(error: impl std::error::Error) -> Failure {
    Failure::parameter(error.to_string())
}

fn no_user(name: &str) -> Failure {
    Failure::no_permission(format!("the user {name} does not exist; create it first"))
}

impl Subsystem for Users {
    fn thread_name(&self) -> Option<&'static str> {
        self.has_keys().then_some("users")
    }

    fn run(&self) {
        self.keep_copying();
    }

    fn promote(&self, _promotion: &Promotion) -> Result<(), LoadError> {
        self.needs_resealing.store(true, Ordering::Relaxed);
        self.others.read_again();
        // Its ports are still closed, so it serves nobody with outdated users. A member has asked before its election.
        if !self.shared.role.is_member() && self.has_keys() {
            self.catch_up();
        }
        Ok(())
    }

    fn wake(&self) {
        self.others.scheduler.wake();
    }

    fn stop(&self) {
        self.others.stop();
    }

    fn checkpoint(&self) -> Result<(), PersistError> {
        // The overlap of a password ends without a request.
        self.shared.access.close_revoked();
        self.reload_keys();
        if self.shared.role.is_in_office()
            && self.needs_resealing.swap(false, Ordering::Relaxed)
            && let Err(failure) = self.reseal()
        {
            tracing::debug!(
                error = failure.remark,
                "cannot encrypt the passwords again yet"
            );
            self.needs_resealing.store(true, Ordering::Relaxed);
        }
        self.table().compact()
    }

    fn metrics(&self, page: &mut Page) {
        metrics::write(self, page);
    }
}

impl OptionalTable for Users {
    type Row = StoredUser;
    const REQUEST_CODE: i32 = GET_USER_TABLE;
    const STAMP: &'static str = "users";

    fn table(&self) -> &ConfigTable<StoredUser> {
        &self.shared.access.table
    }

    fn refresh_after(&self, _change: Option<&[u8]>) {
        self.shared.access.refresh();
    }
}

//! Compares the ledger with what the broker holds, and saves, replicates and reports it.
//!
//! **Invariant:** a lost owner stops nothing. Its things then count for the common account, and so against the bound.

use std::{
    fs::File,
    io::{BufRead as _, BufReader, Write as _},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use rmq_types::CommitLogOffset;

use crate::{
    files::PersistError,
    lite::Lite,
    metadata::{Changes, TakeOverError, UNKNOWN_READERS},
    metrics::{Page, counter, gauge},
    shared::{
        ReplicatedTable, Scheduler, Shared, Subsystem,
        ledger::{self, Kept, Owners, SETTING_BYTES, Visit},
    },
};

const FILE: &str = "owners.jsonl";

pub(crate) struct Census {
    shared: Arc<Shared>,
    lite: Arc<Lite>,
    path: PathBuf,
    saved_rows: AtomicUsize,
    scheduler: Scheduler,
}

impl Census {
    pub(crate) fn open(shared: Arc<Shared>, lite: Arc<Lite>, folder: &Path) -> Self {
        let path = folder.join(FILE);
        let lines = File::open(&path).map(|file| BufReader::new(file).lines());
        for line in lines.into_iter().flatten().map_while(Result::ok) {
            match serde_json::from_str(&line) {
                Ok(owners) => shared.access.ledger.adopt(owners, shared.now()),
                Err(error) => tracing::warn!(%error, "skipping a damaged line of {FILE}"),
            }
        }
        Self {
            shared,
            lite,
            path,
            saved_rows: AtomicUsize::new(0),
            scheduler: Scheduler::default(),
        }
    }

    fn walk(&self, kind: Kept, visit: Visit<'_>) {
        let (tables, store) = (&self.shared.tables, &self.shared.store);
        let mut light = |names: &[&str]| visit(names, ledger::light_bytes(names));
        match kind {
            Kept::Topic => {
                for it in tables.topics().snapshot().1 {
                    visit(&[&it.topic_name], ledger::topic_bytes(&it));
                }
            }
            Kept::Group => {
                for it in tables.groups().snapshot().1 {
                    visit(&[&it.group_name], ledger::group_bytes(&it));
                }
            }
            Kept::Offset => {
                for topic in tables.offsets().topics() {
                    let groups = tables.offsets().sizes_in(&topic);
                    for (group, queues) in groups.iter().filter(|it| *it.0 != *UNKNOWN_READERS) {
                        visit(&[&topic, group], ledger::offset_bytes(*queues));
                    }
                }
            }
            Kept::Setting => {
                let modes = tables.modes().all().message_request_mode_map;
                for it in modes.values().flat_map(|groups| groups.values()) {
                    visit(&["mode", &it.topic, &it.consumer_group], SETTING_BYTES);
                }
                for (group, topics) in tables.groups().forbidden() {
                    for topic in topics.keys() {
                        visit(&["ban", topic, &group], SETTING_BYTES);
                    }
                }
                self.shared.stats.count_statistics(visit);
                tables.history().count_filters(visit);
            }
            Kept::LightQueue => {
                let mut cursor = Some(0);
                while let Some(at) = cursor.filter(|_| store.light_queue_count() > 0) {
                    cursor = store.light_queues("", at, |name, _| light(&[name]));
                }
            }
            Kept::LightOffset => tables
                .offsets()
                .light()
                .each_offset(|queue, group, _| light(&[queue, group])),
            Kept::Client => {
                crate::clients::heartbeat::count(&self.shared.sessions, visit);
                self.lite.count(kind, visit);
            }
            Kept::LiteSubscription => self.lite.count(kind, visit),
            // Locks are entered for their lifetime, and the others hold their charges.
            _ => {}
        }
    }
}

impl Subsystem for Census {
    fn thread_name(&self) -> Option<&'static str> {
        Some("census")
    }

    fn run(&self) {
        let ledger = &self.shared.access.ledger;
        let mut walks = Kept::CHARGED.map(|kind| (kind, Instant::now(), Duration::ZERO, false));
        self.scheduler.wake();
        while self.scheduler.wait() {
            let is_pressed = ledger.common.total.is_pressed.swap(false, Relaxed);
            for (kind, began, took, is_urgent) in &mut walks {
                *is_urgent |= is_pressed;
                // A kind takes 0.2% of a core, or 2% while somebody is near a limit.
                if began.elapsed() >= *took * if *is_urgent { 50 } else { 500 } {
                    *began = Instant::now();
                    ledger.recount(*kind, self.shared.now(), |visit| self.walk(*kind, visit));
                    (*took, *is_urgent) = (began.elapsed(), false);
                }
            }
            self.scheduler.wake_in(Duration::from_secs(1));
        }
    }

    /// The file is written whole, so a large one waits until a sixteenth of it has changed.
    fn checkpoint(&self) -> Result<(), PersistError> {
        let (ledger, path) = (&self.shared.access.ledger, self.path.clone());
        let books = ledger.books[..Kept::Client as usize].iter();
        let is_patient = usize::from(!self.shared.role.is_stopping());
        let unsaved: Vec<_> = books.clone().map(|it| it.lock().unsaved).collect();
        if unsaved.iter().sum::<usize>() <= is_patient * self.saved_rows.load(Relaxed) / 16 {
            return Ok(());
        }
        self.saved_rows.store(0, Relaxed);
        let written = rmq_files::replace_with(&path, |out| {
            ledger.owners().try_for_each(|page| {
                self.saved_rows.fetch_add(page.len(), Relaxed);
                out.write_all(&line(&page))
            })
        });
        written.map_err(|source| PersistError { path, source })?;
        books
            .zip(unsaved)
            .for_each(|(it, saved)| it.lock().unsaved -= saved);
        Ok(())
    }

    #[rustfmt::skip]
    fn metrics(&self, page: &mut Page) {
        let (ledger, settings) = (&self.shared.access.ledger, self.shared.settings.get());
        let limits = [("stored", settings.stored_bytes_max.get()), ("session", settings.session_bytes_max.get())];
        page.by(gauge("rocketmq_state_limit_bytes", "storedStateBytesMax and sessionStateBytesMax."), "pool", limits);
        let mut accounts: Vec<_> = ledger.users.read().values().cloned().collect();
        accounts.push(Arc::clone(&ledger.common));
        let abouts = [
            gauge("rocketmq_state_bytes", "Estimated memory that a user's requests make the broker keep."),
            counter("rocketmq_state_refused_total", "Refusals to keep more for a user."),
        ];
        for (column, about) in abouts.into_iter().enumerate() {
            page.family(about, |family| {
                for (account, kind) in accounts.iter().flat_map(|it| Kept::CHARGED.map(|kind| (it, kind))) {
                    let (usage, user) = (&account.usage[kind as usize], &account.user);
                    let values = [usage.bytes.load(Relaxed), usage.refused.load(Relaxed) as i64];
                    let pool = limits[usize::from(!kind.is_stored())].0;
                    if values != [0, 0] {
                        family.sample(&[("kind", &format!("{kind:?}")), ("pool", pool), ("user", user)], values[column]);
                    }
                }
            });
        }
    }

    fn stop(&self) {
        self.scheduler.stop();
    }
}

fn log(owners: &Owners, out: &Changes) {
    if !owners.is_empty() {
        out.push(FILE, line(owners));
    }
}

fn line(owners: &Owners) -> Vec<u8> {
    (serde_json::to_string(owners).unwrap_or_default() + "\n").into_bytes()
}

impl ReplicatedTable for Census {
    fn name(&self) -> &'static str {
        FILE
    }

    fn queue_changes(&self, out: &Changes) {
        let books = self.shared.access.ledger.books.iter();
        let news: Owners = books
            .flat_map(|it| std::mem::take(&mut it.lock().unsent))
            .collect();
        log(&news, out);
    }

    fn apply(&self, change: &[u8], _at: CommitLogOffset) -> Result<(), TakeOverError> {
        let owners = serde_json::from_slice(change)?;
        self.shared.access.ledger.adopt(owners, self.shared.now());
        Ok(())
    }

    fn snapshot(&self, out: &Changes) {
        for page in self.shared.access.ledger.owners() {
            log(&page, out);
        }
    }
}

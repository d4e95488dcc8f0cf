//! Turning a restored log into a store folder: queues, index, tables and Java's files.
//!
//! **Invariant:** no feature runs and nobody is served, so the folder shows the moment at which the log ends.

use std::{sync::Arc, time::Duration};

use rmq_archive::Base;
use rmq_store::{MessageStore, StoreOptions};
use rmq_types::{AgreedClock, CommitLogOffset, SystemClock, Timestamp, system};

use super::open::{Opening, open_offline, store_options};
use crate::{
    config::{Settings, startup},
    error::StartError,
    features::Features,
    files::PersistError,
    forward::Forwarding,
    metadata::{add_system_topics, restore_topics},
    pop, replication,
    shared::{Shared, change_log::ChangeLog},
};

/// A note lists this many names at most.
const NAMES_MAX: usize = 50;

/// Completes a folder that holds only the log from `base.log_start` on, and closes it. It then opens as a single
/// broker, as the first member of a new group, or in Java. Blocks, and can be repeated after a kill.
///
/// Returns what the person who restores should know.
pub(crate) fn rebuild_tables(settings: &Settings, base: &Base) -> Result<Vec<String>, StartError> {
    // The features want a runtime for their tasks. None of those runs here.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(failed("start a runtime"))?;
    let entered = runtime.enter();
    let notes = open(settings).and_then(|features| rebuild(&features, base));
    drop(entered);
    runtime.shutdown_background();
    notes
}

fn failed(action: &str) -> impl FnOnce(std::io::Error) -> StartError {
    let action = action.to_owned();
    |source| StartError::Io { action, source }
}

fn open(settings: &Settings) -> Result<Arc<Features>, StartError> {
    let mut settings = settings.clone();
    startup::check(&mut settings)?;
    settings.enable_controller_mode = false;
    settings.archive_url.clear();
    let identity = startup::identity(&settings, startup::wanted_address(&settings)?)?;
    let options = StoreOptions {
        // No file may be deleted before its changes have been read.
        reserved_for: Duration::from_hours(1_000_000),
        disk_force_clean_percent: 100,
        ..store_options(&settings, &identity)?
    };
    let tls = rmq_net::tls::Tls::open(&settings.tls)?;
    open_offline(Opening {
        forwarding: Arc::new(Forwarding::new(&settings, tls)),
        settings,
        identity,
        clock: Arc::new(AgreedClock::start(Arc::new(SystemClock), None, &[])),
        options,
        arrivals: Arc::default(),
    })
}

fn rebuild(features: &Features, base: &Base) -> Result<Vec<String>, StartError> {
    let shared = &*features.shared;
    let folder = startup::folder(&shared.settings.get());
    let log = ChangeLog::open(&folder, shared.identity.name.as_str());
    check_log(&shared.store, &log, base)?;
    let is_complete = replication::replay(shared, log.topic(), CommitLogOffset::new(base.from))?;
    shared.take_progress_back();
    // Before the tables leave the source's epoch, which tells whose marks count.
    pop::save_inherited(&features.pops)?;
    let guessed = adopt_tables(shared, is_complete)?;
    features.kv_backup.mark_restored()?;
    features.orders.mark_restored()?;
    features.timers.close_restored();
    shared.store.flush().map_err(failed("flush the log"))?;
    for subsystem in &features.registry.subsystems {
        subsystem.checkpoint()?;
    }
    shared.tables.export_for_java()?;
    log.set_ahead()?;
    shared.store.shutdown().map_err(failed("close the store"))?;
    Ok(notes(shared, is_complete, guessed))
}

fn check_log(store: &MessageStore, log: &ChangeLog, base: &Base) -> Result<(), StartError> {
    let (min, end) = (store.min_offset(), store.max_offset());
    if min.get() > base.from || end.get() < base.to {
        return Err(StartError::Setting(format!(
            "the restored log reaches from {min} to {end}, and lacks the snapshot of the tables from {} to {}; \
             empty the folder and restore again",
            base.from, base.to
        )));
    }
    let topics = store.topics_on_disk();
    let mut sources = topics
        .iter()
        .filter_map(|topic| topic.strip_prefix(system::SYNC_MEMBER_TOPIC_PREFIX));
    match sources.next() {
        Some(source) if !topics.iter().any(|topic| topic == log.topic()) => {
            Err(StartError::Setting(format!(
                "this log is that of the group {source}; set brokerName={source}"
            )))
        }
        _ => Ok(()),
    }
}

/// Makes the tables those of a new cluster, and returns the topics that only their messages revealed.
fn adopt_tables(shared: &Shared, is_complete: bool) -> Result<Vec<String>, PersistError> {
    let (topics, users, now) = (shared.tables.topics(), &shared.access.table, shared.now());
    let known_until = if is_complete {
        Timestamp::from_millis(topics.version().timestamp)
    } else {
        Timestamp::default()
    };
    // A new group counts its epochs from the beginning, and versions compare by epoch first.
    topics.begin_state(0, now)?;
    shared.tables.groups().begin_state(0, now)?;
    if users.version().counter > 0 {
        users.begin_state(0, now)?;
    }
    add_system_topics(topics, &shared.settings.get(), now)?;
    let mut guessed = shared.store.topics_on_disk();
    guessed.retain(|topic| !topics.contains(topic));
    restore_topics(topics, &shared.store, known_until, now)?;
    guessed.retain(|topic| topics.contains(topic));
    Ok(guessed)
}

fn notes(shared: &Shared, is_complete: bool, guessed: Vec<String>) -> Vec<String> {
    let (group, mut notes) = (&shared.identity.name, Vec::new());
    if !is_complete {
        notes.push(format!(
            "group {group} lacks some changes of its topics, groups, offsets or users, because they lie in a gap; \
             check them"
        ));
    }
    if !guessed.is_empty() {
        notes.push(format!(
            "group {group} has messages but no settings of these topics; check their queue counts, permissions \
             and attributes: {}",
            listed(guessed)
        ));
    }
    let directory = shared.access.directory();
    let locked_out: Vec<_> = directory.unreadable().map(str::to_owned).collect();
    if !locked_out.is_empty() {
        notes.push(format!(
            "these users cannot log in until they get a new password, or authKeyFile holds the key of the source \
             cluster: {}",
            listed(locked_out)
        ));
    }
    notes
}

fn listed(mut names: Vec<String>) -> String {
    names.sort();
    let more = names.len().saturating_sub(NAMES_MAX);
    names.truncate(NAMES_MAX);
    if more > 0 {
        names.push(format!("and {more} more"));
    }
    names.join(", ")
}

//! Starting and stopping a broker: every part in order, and in reverse at the end.

mod ports;
mod stop;

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, atomic::AtomicBool},
    time::{Duration, Instant},
};

use rmq_net::{BindError, Client, ClientOptions, IoThreads, Listener, ReservedPort};
use rmq_protocol::{body::TopicConfig, message::UniqueIds};
use rmq_store::{FaultHook, FlushMode, MessageStore, NotWritable, OpenError, StoreOptions};
use rmq_types::{BrokerName, Clock, ClusterName, Timestamp, limits::ZONE_BYTES_MAX, system};
use tokio::{sync::mpsc, task::JoinSet};

use self::ports::Ports;
use crate::{
    arrival::Arrivals,
    config::{self, FlushDiskType, LiveSettings, Settings},
    core::Core,
    forward::{self, Forwarding},
    handler::send::OwnFields,
    hold::Holds,
    identity::{Identity, is_host_name, local_ip},
    integrity::{self, Integrity},
    local_time,
    metadata::{
        ConfigTable, LoadError, OffsetTable, PersistError, RequestModes, WriteHealth,
        add_system_topics, align_template, restore_topics,
    },
    metrics::{CreateTimes, RpcLatency, parse_labels},
    pop::{self, Pops},
    pulse::Pulse,
    register::{self, Registrar},
    replication,
    routes::Routes,
    schedule::{self, DelayTable},
    starting::Starting,
    stats::Stats,
    stranded, tuning, upkeep,
    work::Workers,
};

/// Seconds of one append after which the broker is not ready: no client waits so long.
const STALL_UNREADY_SECONDS: i64 = 30;
/// And after which it is not alive. Much later: a restart cures no slow disk, and has to read the log from it.
const STALL_DEAD_SECONDS: i64 = 300;

/// Why a broker does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting that is legal alone but not here.
    #[error("{0}")]
    Setting(String),
    /// The store.
    #[error(transparent)]
    Store(#[from] OpenError),
    /// Topics, groups or offsets.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// System topics could not be written.
    #[error(transparent)]
    Persist(#[from] PersistError),
    /// The port.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The file system or a thread.
    #[error("cannot {action}: {source}")]
    Io {
        /// What was tried.
        action: String,
        /// Why it failed.
        source: std::io::Error,
    },
}

/// Where a running broker can be reached.
#[derive(Clone, Debug)]
pub struct Endpoints {
    /// Address that clients are told.
    pub advertised: SocketAddr,
    /// Address that is listened on.
    pub listening: SocketAddr,
    /// The fast channel, two ports below.
    pub fast: Option<SocketAddr>,
}

/// A running broker.
#[derive(Debug)]
pub struct Broker {
    core: Arc<Core>,
    endpoints: Endpoints,
    listeners: Vec<Listener>,
    client: Client,
    tasks: JoinSet<()>,
    scheduler: Option<std::thread::JoinHandle<()>>,
    popper: Option<std::thread::JoinHandle<()>>,
    group: replication::Running,
    // Dropped last: the connections' tasks run here.
    _io: IoThreads,
}

impl Broker {
    /// Opens the store, binds the ports, registers. Must be called inside a tokio runtime, whose
    /// blocking threads serve slow requests. `starting` is told how far recovery has come.
    pub async fn start(
        settings: Settings,
        clock: Arc<dyn Clock>,
        starting: Arc<Starting>,
    ) -> Result<Self, StartError> {
        Self::start_on(None, settings, clock, starting).await
    }

    /// As [`Broker::start`], on a disk that a test may make fail.
    pub(crate) async fn start_on(
        faults: Option<Arc<dyn FaultHook>>,
        mut settings: Settings,
        clock: Arc<dyn Clock>,
        starting: Arc<Starting>,
    ) -> Result<Self, StartError> {
        apply_earlier_changes(&mut settings)?;
        check(&mut settings)?;
        let io = IoThreads::start(io_threads(&settings), "broker-io").map_err(|source| {
            StartError::Io {
                action: "start the I/O threads".into(),
                source,
            }
        })?;
        // Held until the listeners are bound: nobody takes the port while the log is read.
        let reservation = reserve_port(&settings)?;
        let reserved = reservation.addr();
        let for_replicas = replication::listen(&mut settings, reserved)?;
        // Whoever asks for the settings wants the port that was found.
        settings.listen_port = reserved.port().into();
        let identity = identity(&settings, reserved)?;
        let options = StoreOptions {
            faults,
            ..store_options(&settings, &identity)?
        };
        let forwarding = Arc::new(Forwarding::new(&settings));
        let mut tasks = JoinSet::new();
        let bind = |settings: &Settings| Ports::bind(&io, settings, &forwarding, reserved);
        let members = replication::remembered_members(&settings, &identity);
        let forwards = settings.forward_to_master && !members.is_empty();
        let early = forwards.then(|| bind(&settings)).transpose()?;
        if forwards {
            tasks.spawn(forward::search_until_role(Arc::clone(&forwarding), members));
        }
        let shared = (starting, Arc::clone(&forwarding));
        let (core, asks) = build(settings, identity, clock, options, shared).await?;
        forwarding.attach(&core);
        let client = core.registrar.client();
        let ports = early.map_or_else(|| bind(&core.settings.get()), Ok)?;
        let listeners = ports.serve(&core);
        drop(reservation);
        let endpoints = Endpoints {
            advertised: core.identity.address,
            listening: reserved,
            fast: listeners.get(1).map(Listener::local_addr),
        };
        tasks.spawn(register::run(Arc::clone(&core), client.clone(), asks));
        tasks.spawn(upkeep::run(Arc::clone(&core)));
        tasks.spawn(integrity::scrub(Arc::clone(&core)));
        tasks.spawn(integrity::repair(Arc::clone(&core)));
        let group = replication::start(&core, for_replicas)?;
        let scheduler = start_thread(&core, "schedule", schedule::run)?;
        let popper = start_thread(&core, "pop", |core| pop::run(core))?;
        tracing::info!(
            broker = %core.identity.name, cluster = %core.identity.cluster,
            address = %endpoints.advertised, "broker is up"
        );
        Ok(Self {
            core,
            endpoints,
            listeners,
            client,
            tasks,
            scheduler: Some(scheduler),
            popper: Some(popper),
            group,
            _io: io,
        })
    }

    /// Where it can be reached.
    #[must_use]
    pub fn endpoints(&self) -> &Endpoints {
        &self.endpoints
    }

    /// Address that is listened on.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.endpoints.listening
    }

    /// The settings in force, as properties text.
    #[must_use]
    pub fn settings_text(&self) -> String {
        rmq_protocol::java_properties::write(self.core.settings.get().entries())
    }

    /// Whether clients can use it: the store takes messages and NameServers know it.
    pub fn ready(&self) -> Result<(), String> {
        ready(&self.core)
    }

    /// Whether the process does its work: the store is not poisoned, no append has hung for minutes, and
    /// waiting requests are served.
    pub fn live(&self) -> Result<(), String> {
        live(&self.core)
    }

    /// A handle for health pages that outlives this call.
    #[must_use]
    pub fn probe(&self) -> Probe {
        Probe {
            core: Arc::clone(&self.core),
        }
    }

    /// The metrics page.
    #[must_use]
    pub fn metrics_text(&self) -> String {
        crate::metrics::render(&self.core)
    }
}

/// Answers health questions about a running broker.
#[derive(Clone, Debug)]
pub struct Probe {
    core: Arc<Core>,
}

impl Probe {
    /// See [`Broker::ready`].
    pub fn ready(&self) -> Result<(), String> {
        ready(&self.core)
    }

    /// See [`Broker::live`].
    pub fn live(&self) -> Result<(), String> {
        live(&self.core)
    }

    /// Whether this broker may be stopped without harm to its group: JSON that says why, `Err` if not.
    pub fn restart_safety(&self) -> Result<String, String> {
        replication::restart_safety(replication::standing(&self.core).as_ref())
    }

    /// Whether this broker has caught up since its start: JSON that says how far, `Err` if not.
    pub fn recovery(&self) -> Result<String, String> {
        replication::recovery(replication::standing(&self.core).as_ref())
    }

    /// The metrics page.
    #[must_use]
    pub fn metrics_text(&self) -> String {
        crate::metrics::render(&self.core)
    }
}

fn ready(core: &Core) -> Result<(), String> {
    if core.is_stopping() {
        return Err("shutting down".to_owned());
    }
    live(core)?;
    // Readers are still served: the Services of brokers also publish pods that are not ready.
    if let Some(fault) = core.storage_fault()
        && !is_alone_above_disk_limit(core)
    {
        return Err(format!("the storage has failed: {fault}"));
    }
    check_appends(core, STALL_UNREADY_SECONDS)?;
    if let Some(replication) = &core.replication {
        replication.ready()?;
    }
    if !core.registrar.is_registered() {
        let (reached, known) = core.registrar.reach();
        return Err(format!(
            "registered with only {reached} of {known} NameServers; a majority is required"
        ));
    }
    Ok(())
}

/// Such a broker has met no error and has nobody to hand over to. Were it not ready, `rocketmq up` and
/// rolling restarts would wait for it while its consumers could be draining it.
fn is_alone_above_disk_limit(core: &Core) -> bool {
    core.replication.is_none()
        && core.write_health.fault().is_none()
        && matches!(
            core.store.state().not_writable,
            Some(NotWritable::DiskOverLimit { .. })
        )
}

fn live(core: &Core) -> Result<(), String> {
    if let Some(reason) = core.store.poison() {
        return Err(format!("the store has failed: {reason}"));
    }
    check_appends(core, STALL_DEAD_SECONDS)?;
    // The loop takes the locks of waiting pulls and sends: one that nobody gives back stops it. While
    // the broker stops it has ended on purpose.
    match core.pulse.silence(Instant::now()) {
        Some(silent) if !core.is_stopping() => Err(format!(
            "the housekeeping loop has not run for {} s",
            silent.as_secs()
        )),
        _ => Ok(()),
    }
}

/// Who hangs in an append takes no other send, and answers nobody if it is an io thread.
fn check_appends(core: &Core, seconds_max: i64) -> Result<(), String> {
    let seconds = core.store.appending_for(core.now()) / 1000;
    if seconds >= seconds_max {
        return Err(format!(
            "an append to the commit log has been blocked for {seconds} s"
        ));
    }
    Ok(())
}

/// Keys changed over the wire count over the user's own file.
fn apply_earlier_changes(settings: &mut Settings) -> Result<(), StartError> {
    if settings.store_path_root_dir.is_empty() {
        return Ok(());
    }
    let folder = Path::new(&settings.store_path_root_dir).join("config");
    Ok(config::apply_overrides(
        settings,
        &folder.join(config::OVERRIDES_FILE),
    )?)
}

fn check(settings: &mut Settings) -> Result<(), StartError> {
    let wrong = |text: String| Err(StartError::Setting(text));
    config::check_group(settings).map_err(|error| StartError::Setting(error.to_string()))?;
    register::parse_addresses(&settings.namesrv_addr).map_err(StartError::Setting)?;
    schedule::parse_levels(&settings.message_delay_level).map_err(StartError::Setting)?;
    parse_labels(&settings.metrics_label).map_err(StartError::Setting)?;
    delete_hours(&settings.delete_when).map_err(StartError::Setting)?;
    if settings.zone_name.len() > ZONE_BYTES_MAX {
        return wrong(format!("zoneName is longer than {ZONE_BYTES_MAX} bytes"));
    }
    if settings.broker_name.is_empty() {
        settings.broker_name = host_name();
    }
    if settings.store_path_root_dir.is_empty() {
        return wrong(
            "storePathRootDir is not set: set it in the configuration or use --data".into(),
        );
    }
    Ok(())
}

/// What a broker that starts with `settings` would have in force: changes made over the wire
/// earlier, and what is found out when nobody says it. Port 0 stays, it is chosen at the start.
pub fn in_force(mut settings: Settings) -> Result<Settings, StartError> {
    apply_earlier_changes(&mut settings)?;
    check(&mut settings)?;
    let identity = identity(&settings, wanted_address(&settings)?)?;
    let ip = identity.address.ip().to_string();
    settings.broker_ip1 = identity.host.unwrap_or(ip);
    settings.broker_ip2 = identity.ha_address.ip().to_string();
    if settings.listen_port.get() != 0 {
        settings.ha_listen_port = identity.ha_address.port().into();
    }
    Ok(settings)
}

/// `04` or `04;16`.
pub(crate) fn delete_hours(text: &str) -> Result<Vec<u8>, String> {
    text.split(';')
        .map(str::trim)
        .filter(|hour| !hour.is_empty())
        .map(|hour| match hour.parse::<u8>() {
            Ok(number) if number < 24 => Ok(number),
            _ => Err(format!("deleteWhen: {hour:?} is not an hour from 0 to 23")),
        })
        .collect()
}

fn host_name() -> String {
    let system = rustix::system::uname();
    match BrokerName::parse(system.nodename().to_string_lossy().trim()) {
        Ok(name) => name.to_string(),
        Err(_) => "DEFAULT_BROKER".to_owned(),
    }
}

fn io_threads(settings: &Settings) -> usize {
    match usize::try_from(settings.server_selector_threads.get()) {
        Ok(0) | Err(_) => {
            std::thread::available_parallelism().map_or(1, |cores| (cores.get() / 2).clamp(1, 8))
        }
        Ok(count) => count,
    }
}

/// With port 0 a free one is chosen before anything else, because it stands in message ids.
fn reserve_port(settings: &Settings) -> Result<ReservedPort, StartError> {
    let addr = wanted_address(settings)?;
    ReservedPort::take(addr).map_err(|source| BindError::Listen { addr, source }.into())
}

fn wanted_address(settings: &Settings) -> Result<SocketAddr, StartError> {
    let ip: IpAddr = settings.bind_address.parse().map_err(|_| {
        StartError::Setting(format!(
            "bindAddress {:?} is not an IP address",
            settings.bind_address
        ))
    })?;
    Ok(SocketAddr::new(ip, settings.listen_port.get() as u16))
}

fn fast_port(main: SocketAddr) -> Option<SocketAddr> {
    let port = main.port().checked_sub(2).filter(|port| *port > 1024)?;
    Some(SocketAddr::new(main.ip(), port))
}

fn identity(settings: &Settings, listening: SocketAddr) -> Result<Identity, StartError> {
    let named = |text: &str, key: &str| -> Result<IpAddr, StartError> {
        text.parse()
            .map_err(|_| StartError::Setting(format!("{key}={text:?} is not an IP address")))
    };
    let told = settings.broker_ip1.as_str();
    let host = is_host_name(told).then(|| told.to_owned());
    let ip = if host.is_none() && !told.is_empty() {
        named(told, "brokerIP1")?
    } else if listening.ip().is_unspecified() {
        local_ip()
    } else {
        listening.ip()
    };
    let ha_ip = if settings.broker_ip2.is_empty() {
        ip
    } else {
        named(&settings.broker_ip2, "brokerIP2")?
    };
    let port = match settings.advertised_port.get() as u16 {
        0 => listening.port(),
        port => port,
    };
    let ha_port = match settings.ha_listen_port.get() as u16 {
        0 => listening.port().saturating_add(1),
        port => port,
    };
    let setting = |error: rmq_types::NameError| StartError::Setting(error.to_string());
    Ok(Identity {
        cluster: ClusterName::parse(&settings.broker_cluster_name).map_err(setting)?,
        name: BrokerName::parse(&settings.broker_name).map_err(setting)?,
        address: SocketAddr::new(ip, port),
        host,
        ha_address: SocketAddr::new(ha_ip, ha_port),
    })
}

fn store_options(settings: &Settings, identity: &Identity) -> Result<StoreOptions, StartError> {
    let levels =
        schedule::parse_levels(&settings.message_delay_level).map_err(StartError::Setting)?;
    let mut options = StoreOptions::new(&settings.store_path_root_dir, identity.address);
    options.segment_bytes = settings.mapped_file_size_commit_log.get() as u64;
    options.queue_file_units = (settings.mapped_file_size_consume_queue.get() / 20) as u32;
    options.flush = match settings.flush_disk_type {
        FlushDiskType::Sync => FlushMode::Sync,
        FlushDiskType::Async => FlushMode::Async {
            interval: Duration::from_millis(settings.flush_interval_commit_log.get() as u64),
        },
    };
    options.tune(tuning::of_store(settings).map_err(StartError::Setting)?);
    // `maxMessageSize` is for what comes in. It may be lowered while longer messages wait to be put again.
    options.message_bytes_max = rmq_types::limits::FRAME_BYTES_MAX;
    options.utc_offset = local_time::utc_offset;
    options.check_crc_on_recover = settings.check_crc_on_recover;
    options.saved_bytes_max = settings.saved_tails_max_bytes.get().unsigned_abs();
    options.index_enabled = settings.message_index_enable;
    options.index_slots = settings.max_hash_slot_num.get() as u32;
    options.index_entries = settings.max_index_num.get() as u32;
    options.tags_code_of = Some(Arc::new(move |record| {
        // A delayed message's queue entry carries its due time, which counts from its own store time.
        if record.topic != system::SCHEDULE_TOPIC {
            return None;
        }
        let level = usize::try_from(record.queue_id).ok()?;
        Some(record.stored_at + levels.get(level).or(levels.last()).copied().unwrap_or(0))
    }));
    Ok(options)
}

async fn build(
    settings: Settings,
    identity: Identity,
    clock: Arc<dyn Clock>,
    options: StoreOptions,
    (starting, forwarding): (Arc<Starting>, Arc<Forwarding>),
) -> Result<(Arc<Core>, mpsc::Receiver<register::Ask>), StartError> {
    let workers = Workers::new(tokio::runtime::Handle::current());
    let routes = Routes::new(Client::new(ClientOptions::default()));
    let opened = tokio::task::spawn_blocking(move || {
        open(
            settings,
            identity,
            clock,
            options,
            (workers, routes, starting, forwarding),
        )
    });
    match opened.await {
        Ok(outcome) => outcome,
        Err(error) => Err(StartError::Setting(format!(
            "opening the store panicked: {error}"
        ))),
    }
}

fn open(
    settings: Settings,
    identity: Identity,
    clock: Arc<dyn Clock>,
    options: StoreOptions,
    (workers, routes, starting, forwarding): (Workers, Routes, Arc<Starting>, Arc<Forwarding>),
) -> Result<(Arc<Core>, mpsc::Receiver<register::Ask>), StartError> {
    let arrivals = Arc::new(Arrivals::new(starting));
    let memory_window =
        options.memory_bytes / 100 * settings.access_message_in_memory_max_ratio.get() as u64;
    let (store, report) = MessageStore::open(
        options,
        Arc::<Arrivals>::clone(&arrivals),
        Arc::clone(&clock),
    )?;
    tracing::info!("the store is open: {report}");
    let folder = config_folder(&settings)?;
    let overrides_path = folder.join(config::OVERRIDES_FILE);
    let now = clock.now();
    let (topics, no_topics) = open_topics(&folder, &settings, &store, now)?;
    let replication = replication::open(&settings, &identity, &folder, (&store, &report))?;
    let levels =
        schedule::parse_levels(&settings.message_delay_level).map_err(StartError::Setting)?;
    let servers = register::parse_addresses(&settings.namesrv_addr).map_err(StartError::Setting)?;
    let (registrar, asks) = Registrar::new(servers.len());
    let stats = Stats::new(identity.cluster.as_str());
    let pops = Pops::open(
        &folder,
        &identity.cluster,
        (&settings, arrivals.waiting_pops()),
    );
    let pops = pops.map_err(|source| StartError::Io {
        action: format!("open the pop recovery marks in {}", folder.display()),
        source,
    })?;
    let core = Arc::new(Core {
        unique_ids: UniqueIds::new(
            identity.address.ip(),
            std::process::id(),
            now.millis() as u32,
        ),
        own_fields: OwnFields::new(&settings),
        holds: Mutex::new(Holds::new(settings.held_pulls_max.get() as usize)),
        settings: LiveSettings::new(settings),
        overrides_path,
        identity,
        clock,
        store,
        integrity: Integrity::open(&folder),
        topics,
        groups: ConfigTable::open(&folder)?,
        offsets: OffsetTable::open(&folder)?,
        modes: RequestModes::open(&folder)?,
        write_health: Arc::new(WriteHealth::new(&folder)),
        consumers: Mutex::default(),
        producers: Mutex::default(),
        locks: Mutex::default(),
        arrivals,
        pops,
        parked: crate::parked::Parked::default(),
        stats,
        rpc: RpcLatency::new(),
        topic_creation: CreateTimes::new(),
        group_creation: CreateTimes::new(),
        workers,
        routes,
        registrar,
        delays: DelayTable::open(&folder, levels)?,
        replication,
        forwarding,
        peers: Client::new(ClientOptions {
            unacked_max: replication::UNACKED_MAX,
            ..ClientOptions::default()
        }),
        memory_window,
        started_at: now,
        writing: Mutex::default(),
        pulse: Pulse::new(Instant::now()),
        stopping: AtomicBool::new(false),
    });
    core.arrivals.attach(&core);
    core.topics.report_to(&core.write_health);
    core.groups.report_to(&core.write_health);
    core.apply_damage_policy();
    core.check_tables(no_topics);
    if core.replication.is_none() {
        lead_alone(&core, report.clean)?;
    }
    Ok((core, asks))
}

/// The table of topics, and whether there was none.
fn open_topics(
    folder: &Path,
    settings: &Settings,
    store: &MessageStore,
    now: Timestamp,
) -> Result<(ConfigTable<TopicConfig>, bool), StartError> {
    let topics = ConfigTable::open(folder)?;
    let (none, known_until) = (topics.len() == 0, topics.known_until());
    // What a member of a group has is its master's; it adds what is missing when it is master itself.
    if !settings.enable_controller_mode || none {
        add_system_topics(&topics, settings, now)?;
    }
    if !settings.enable_controller_mode {
        restore_topics(&topics, store, known_until, now)?;
    }
    Ok((topics, none))
}

/// What in a group comes with the role of a master.
fn lead_alone(core: &Arc<Core>, stopped_cleanly: bool) -> Result<(), StartError> {
    align_template(&core.topics, &core.settings.get(), core.now())?;
    if !stopped_cleanly {
        take_progress_back(core);
    }
    pop::recover(core)?;
    stranded::warn(core);
    Ok(())
}

/// A power cut takes what the disk did not have of the log, though some of it was read: new messages will
/// stand there, and nobody's progress may lie behind them.
fn take_progress_back(core: &Core) {
    core.take_progress_back();
    // Before any message comes: after another crash the queues may be longer again.
    let offsets = core.offsets.flush(core.now());
    if let Err(error) = offsets.and_then(|()| core.delays.flush(&core.store)) {
        tracing::warn!(%error, "cannot save the consumer and delay offsets that were rolled back");
    }
}

fn config_folder(settings: &Settings) -> Result<PathBuf, StartError> {
    let folder = Path::new(&settings.store_path_root_dir).join("config");
    std::fs::create_dir_all(&folder).map_err(|source| StartError::Io {
        action: format!("create {}", folder.display()),
        source,
    })?;
    Ok(folder)
}

fn start_thread(
    core: &Arc<Core>,
    name: &str,
    work: fn(&Arc<Core>),
) -> Result<std::thread::JoinHandle<()>, StartError> {
    let core = Arc::clone(core);
    std::thread::Builder::new()
        .name(name.into())
        .spawn(move || work(&core))
        .map_err(|source| StartError::Io {
            action: format!("start the thread {name}"),
            source,
        })
}

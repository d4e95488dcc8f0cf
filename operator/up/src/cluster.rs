//! A running cluster: brought up in order, watched, and stopped in the reverse order.
//!
//! **Invariant:** NameServers listen before controllers start, and the controllers have a leader before
//! brokers start; gateways start last. Each outlives those that start after it. Dropping the value
//! stops every process, without waiting for it; [`LocalCluster::stop`] waits.

mod archive;
mod ask;
mod controllers;
mod holdings;
mod members;
mod migration;
mod objects;
mod users;

use crate::archive::{ArchiveError, LocalArchive, Stage};
use crate::crew::{Crew, Hiring, Member};
use crate::external::{self, ExternalError};
use crate::folder::{self, ClaimError, ProcessLock};
use crate::found::{self, FoundError};
use crate::plan::{LocalPlan, Others, ProcessPlan, Role};
use crate::ports::{self, PortProblem};
use crate::report::{Report, Row};
use crate::routes::{self, Expected, Seats};
use crate::state::{Phase, ProcessState};
use rmq_admin::ClientSecurity;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

pub use ask::Views;
pub use users::check_user;

/// How long an orderly stop may take.
const STOP_PATIENCE: Duration = Duration::from_secs(30);
/// How long processes of an earlier run may take to end.
const LEFTOVER_PATIENCE: Duration = Duration::from_secs(30);
const LEFTOVER_POLL: Duration = Duration::from_millis(50);
const ROUTES_POLL: Duration = Duration::from_millis(25);
/// How long replicas may take to catch up before the cluster is shown all the same.
const CATCH_UP: Duration = Duration::from_secs(10);
/// How long groups may take to elect their masters before the cluster is shown as it is. It is longer than
/// the controllers wait for restarted members.
const ELECTION_PATIENCE: Duration = Duration::from_secs(45);
/// How long members get to report their logs before a wait is taken for one that needs a person.
const REPORT_PATIENCE: Duration = Duration::from_secs(5);

/// How to run a plan.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// The program whose sub-commands are the roles: usually this one.
    pub program: PathBuf,
    /// The folder that the plan speaks of.
    pub data_dir: PathBuf,
    /// Longest wait before a process that crashed is started again.
    pub restart_wait_max: Duration,
}

impl RunOptions {
    /// The longest wait of a kubelet.
    pub const RESTART_WAIT_MAX: Duration = Duration::from_mins(5);
}

/// Why a cluster did not come up.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data folder.
    #[error(transparent)]
    Folder(#[from] ClaimError),
    /// What is in the data folder does not fit the manifest.
    #[error(transparent)]
    Found(#[from] FoundError),
    /// The archive or the restore does not fit the data folder.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// Ports that the plan needs cannot be had.
    #[error("{}", told(.0))]
    Ports(PortProblem),
    /// NameServers of somebody else.
    #[error(transparent)]
    External(#[from] ExternalError),
    /// The controllers refuse what the manifest says of them or of failover.
    #[error("{0}")]
    Controllers(#[from] rmq_admin::ControllerError),
    /// A group cannot do without the members that the manifest no longer has.
    #[error(
        "cannot remove members from {group}: {why}. Start it with its former number of members, and \
         remove them when `rocketmq admin status` shows all in sync"
    )]
    Shrink {
        /// Which.
        group: String,
        /// What it last waited for.
        why: String,
    },
    /// A process of an earlier run did not end.
    #[error("{name} from an earlier run is still using {path}: stop it first")]
    Leftover {
        /// Which.
        name: String,
        /// Its folder.
        path: PathBuf,
    },
    /// A process ended before it listened.
    #[error("{name} {reason}")]
    Process {
        /// Which.
        name: String,
        /// How it ended, with its last words.
        reason: String,
    },
}

fn told(problem: &PortProblem) -> String {
    match problem {
        PortProblem::NoSuchAddress(ip) => format!("{ip} is not an address of this host"),
        PortProblem::Taken(taken) => match taken.as_slice() {
            [only] => only.to_string(),
            all => format!("{} required ports are unavailable", all.len()),
        },
    }
}

/// A running cluster.
#[derive(Debug)]
pub struct LocalCluster {
    plan: LocalPlan,
    remarks: Vec<String>,
    name_servers: Crew,
    controllers: Crew,
    /// Controllers of an earlier manifest, until the others have let them go.
    former_controllers: Crew,
    brokers: Crew,
    /// Members of an earlier manifest, until they have handed over.
    former_brokers: Crew,
    proxies: Crew,
    /// Who was registered with which id when it was last asked.
    seats: Seats,
    /// How this process connects to the servers.
    security: ClientSecurity,
    archive: LocalArchive,
    /// The groups that `migrateFrom` applies to.
    migrating: Vec<String>,
    /// Where brokers and proxies find the servers that start before them.
    others: Others,
    hiring: Hiring,
    seen: watch::Receiver<u64>,
    since: Instant,
    _lock: ProcessLock,
}

impl LocalCluster {
    /// Takes the data folder; nothing runs yet.
    pub fn claim(mut plan: LocalPlan, options: &RunOptions) -> Result<Self, StartError> {
        let lock = ProcessLock::take_run(&options.data_dir)?;
        let found = found::look(&options.data_dir);
        found::keep_former(&found, &mut plan);
        let mut remarks = found::judge(&options.data_dir, &found, &plan)?;
        remarks.extend(holdings::unserved(&options.data_dir, &found, &plan));
        let (changes, seen) = watch::channel(0);
        Ok(Self {
            plan,
            remarks,
            name_servers: Crew::new(),
            controllers: Crew::new(),
            former_controllers: Crew::new(),
            brokers: Crew::new(),
            former_brokers: Crew::new(),
            proxies: Crew::new(),
            seats: Seats::new(),
            security: ClientSecurity::default(),
            archive: LocalArchive::default(),
            migrating: Vec::new(),
            others: Others::default(),
            hiring: Hiring {
                program: options.program.clone(),
                restart_wait_max: options.restart_wait_max,
                changes: Arc::new(changes),
            },
            seen,
            since: Instant::now(),
            _lock: lock,
        })
    }

    /// What runs.
    #[must_use]
    pub fn plan(&self) -> &LocalPlan {
        &self.plan
    }

    /// What is in the data folder and not in the manifest, or the other way round, a line each.
    #[must_use]
    pub fn remarks(&self) -> &[String] {
        &self.remarks
    }

    /// Starts everything up to the brokers, and does not wait for them. `waiting` hears, at most once a second,
    /// what is still missing, and besides of each controller that comes or goes. After an error, or when
    /// dropped half-way, [`LocalCluster::stop`] stops what runs.
    pub async fn start(&mut self, waiting: &mut dyn FnMut(&str)) -> Result<(), StartError> {
        self.await_leftovers(waiting).await?;
        ports::check(&self.plan).map_err(StartError::Ports)?;
        external::check(&self.plan.external_name_servers, &self.plan.groups()).await?;
        for plan in self.plan.name_servers.clone() {
            let hiring = &self.hiring;
            self.name_servers.start(hiring, plan, Others::default());
        }
        self.until(waiting, |state| state.address.is_some()).await?;
        let mut others = Others {
            name_servers: self.name_server_addresses(),
            controllers: Vec::new(),
        };
        others.controllers = self.start_controllers(&others, waiting).await?;
        self.others = others;
        self.start_brokers();
        for plan in self.former_members() {
            self.former_brokers
                .start(&self.hiring, plan, self.others.clone());
        }
        Ok(())
    }

    /// All at once: the first election of a group waits for every member.
    fn start_brokers(&mut self) {
        self.forget_holdings();
        for plan in self.plan.brokers.clone() {
            self.brokers.start(&self.hiring, plan, self.others.clone());
        }
    }

    /// After [`Self::start`] and any restore: starts the rest and returns when all is ready, but for brokers that
    /// wait for a person.
    pub async fn bring_up(&mut self, waiting: &mut dyn FnMut(&str)) -> Result<(), StartError> {
        Box::pin(self.dismiss_former_members(waiting)).await?;
        self.await_routes(waiting).await?;
        self.archive.reach(Stage::AllGroups)?;
        for plan in self.plan.proxies.clone() {
            self.proxies.start(&self.hiring, plan, self.others.clone());
        }
        // A proxy is not ready while no group has a master.
        let whole = self.unready_brokers().next().is_none();
        let is_up = |plan: &ProcessPlan, state: &ProcessState| {
            if whole && plan.role != Role::Broker {
                state.phase == Phase::Ready
            } else {
                state.address.is_some()
            }
        };
        self.until_each(waiting, is_up).await?;
        self.await_replicas(waiting).await;
        self.align_rosters().await;
        Ok(())
    }

    /// Waits until every broker is ready, and every NameServer knows it and a master of its group. A group
    /// that gets no master, or a member that stays out, ends the wait too: the cluster has to run for a person
    /// to repair it.
    async fn await_routes(&mut self, waiting: &mut dyn FnMut(&str)) -> Result<(), StartError> {
        let listens = |state: &ProcessState| state.address.is_some();
        self.until(waiting, listens).await?;
        let began = Instant::now();
        let mut said = began;
        loop {
            let unready = self.unready_brokers().next().map(|member| {
                let reason = member.state.borrow().reason.clone();
                let reason = reason.unwrap_or_else(|| "is starting".to_owned());
                format!("{}: {reason}", member.plan.name)
            });
            let missing = if let Some(missing) = unready {
                missing
            } else {
                let name_servers = self.name_server_addresses();
                match routes::complete(&name_servers, &self.expected(), &self.security).await {
                    Ok(seats) => {
                        self.seats = seats;
                        return Ok(());
                    }
                    Err(missing) => missing,
                }
            };
            if said.elapsed() >= Duration::from_secs(1) {
                let waited = began.elapsed();
                let is_late = !self.plan.controllers.is_empty() && waited >= REPORT_PATIENCE;
                let views = if is_late {
                    self.views().await.ok()
                } else {
                    None
                };
                let stuck = views
                    .as_ref()
                    .is_some_and(|views| self.needs_a_person(views));
                if stuck || (is_late && waited >= ELECTION_PATIENCE) {
                    self.refresh().await;
                    return Ok(());
                }
                let mut groups = views.iter().flat_map(|views| &views.statuses);
                let cause = groups.find_map(|(name, group)| {
                    Some(format!(
                        "a master for {name}: {}",
                        group.waiting.as_ref()?.message
                    ))
                });
                waiting(&cause.unwrap_or(missing));
                said = Instant::now();
            }
            sleep(ROUTES_POLL).await;
        }
    }

    fn unready_brokers(&self) -> impl Iterator<Item = &Member> {
        let brokers = self.brokers.members.iter();
        brokers.filter(|member| member.state.borrow().phase != Phase::Ready)
    }

    /// Waits for the next change of any process.
    pub async fn changed(&mut self) {
        // We hold a sender: the channel cannot close.
        let _ = self.seen.changed().await;
    }

    /// All processes: NameServers first.
    pub fn states(&self) -> Vec<(&ProcessPlan, ProcessState)> {
        self.members()
            .map(|member| (&member.plan, member.state.borrow().clone()))
            .collect()
    }

    /// The table of processes, after the NameServers that are not ours.
    pub fn rows(&self) -> Vec<Row> {
        let external = self.plan.external_name_servers.iter();
        let external = external.map(|addr| Row::of_external(addr));
        let own = |it: &Member| Row::of(&it.plan, &it.state.borrow(), &self.seats);
        external.chain(self.members().map(own)).collect()
    }

    /// The JSON line.
    pub fn report(&self) -> Report {
        Report::of(&self.plan, self.states().into_iter(), &self.seats)
    }

    /// Stops all processes in order, the last that started first; with force after 30 seconds.
    pub async fn stop(&mut self) {
        Box::pin(self.note_holdings()).await;
        let deadline = Instant::now() + STOP_PATIENCE;
        for crew in self.crews_from_last() {
            crew.stop(deadline).await;
        }
    }

    /// Ends all processes at once.
    pub async fn kill(&mut self) {
        for crew in self.crews_from_last() {
            crew.kill();
        }
        for crew in self.crews_from_last() {
            crew.ended().await;
        }
    }

    fn crews_from_last(&mut self) -> [&mut Crew; 6] {
        [
            &mut self.proxies,
            &mut self.former_brokers,
            &mut self.brokers,
            &mut self.former_controllers,
            &mut self.controllers,
            &mut self.name_servers,
        ]
    }

    fn members(&self) -> impl Iterator<Item = &Member> {
        let first = self.name_servers.members.iter();
        first
            .chain(&self.controllers.members)
            .chain(&self.former_controllers.members)
            .chain(&self.brokers.members)
            .chain(&self.former_brokers.members)
            .chain(&self.proxies.members)
    }

    /// Waits until every process is as wanted; fails when one has ended for good.
    async fn until(
        &mut self,
        waiting: &mut dyn FnMut(&str),
        wanted: fn(&ProcessState) -> bool,
    ) -> Result<(), StartError> {
        self.until_each(waiting, |_, state| wanted(state)).await
    }

    async fn until_each(
        &mut self,
        waiting: &mut dyn FnMut(&str),
        wanted: impl Fn(&ProcessPlan, &ProcessState) -> bool,
    ) -> Result<(), StartError> {
        loop {
            self.seen.mark_unchanged();
            let mut missing = None;
            for (plan, state) in self.states() {
                if state.phase == Phase::Stopped {
                    let reason = state.reason.unwrap_or_else(|| "ended".to_owned());
                    return Err(StartError::Process {
                        name: plan.name.clone(),
                        reason,
                    });
                }
                if missing.is_none() && !wanted(plan, &state) {
                    let reason = state.reason.unwrap_or_else(|| "is starting".to_owned());
                    missing = Some(format!("{}: {reason}", plan.name));
                }
            }
            let Some(missing) = missing else {
                return Ok(());
            };
            if timeout(Duration::from_secs(1), self.seen.changed())
                .await
                .is_err()
            {
                waiting(&missing);
            }
        }
    }

    /// After a crash of an earlier `up`, its processes are still stopping.
    async fn await_leftovers(&self, waiting: &mut dyn FnMut(&str)) -> Result<(), StartError> {
        let deadline = Instant::now() + LEFTOVER_PATIENCE;
        let members = self.former_members();
        let former = self.plan.former_controllers.iter().chain(&members);
        for process in self.plan.processes().chain(former) {
            let mut said = false;
            while folder::is_held(process) {
                if Instant::now() >= deadline {
                    let (name, path) = (process.name.clone(), process.data_dir());
                    return Err(StartError::Leftover { name, path });
                }
                if !said {
                    waiting(&format!("{} from an earlier run to stop", process.name));
                    said = true;
                }
                sleep(LEFTOVER_POLL).await;
            }
        }
        Ok(())
    }

    fn name_server_addresses(&self) -> Vec<String> {
        let own = self.name_servers.members.iter();
        let own = own.filter_map(|member| member.state.borrow().address);
        let external = self.plan.external_name_servers.iter().cloned();
        external.chain(own.map(|addr| addr.to_string())).collect()
    }

    fn expected(&self) -> Vec<Expected> {
        let brokers = self.brokers.members.iter();
        brokers
            .filter_map(|member| {
                Some(Expected {
                    group: member.plan.group.clone()?,
                    id: member.plan.id,
                    address: member.state.borrow().address?,
                })
            })
            .collect()
    }
}

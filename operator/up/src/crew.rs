//! The processes of one role: started together, stopped together.
//!
//! **Invariant:** an order reaches every process of the crew, and those that start later too.

use crate::plan::{Others, ProcessPlan};
use crate::reserve::{self, Reserved};
use crate::state::ProcessState;
use crate::supervise::{Order, StateCell, Supervisor};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// What every supervisor needs.
#[derive(Clone, Debug)]
pub(crate) struct Hiring {
    pub(crate) program: PathBuf,
    pub(crate) restart_wait_max: Duration,
    /// Counts the changes of all processes.
    pub(crate) changes: Arc<watch::Sender<u64>>,
}

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) plan: ProcessPlan,
    pub(crate) state: watch::Receiver<ProcessState>,
}

#[derive(Debug)]
pub(crate) struct Crew {
    pub(crate) members: Vec<Member>,
    tasks: JoinSet<()>,
    orders: watch::Sender<Order>,
}

impl Crew {
    pub(crate) fn new() -> Self {
        Self {
            members: Vec::new(),
            tasks: JoinSet::new(),
            orders: watch::Sender::new(Order::Run),
        }
    }

    /// Starts a process and keeps it running.
    pub(crate) fn start(&mut self, hiring: &Hiring, plan: ProcessPlan, others: Others) {
        let reserved = reserve::reserve(&plan).ok().flatten();
        self.start_at(hiring, plan, others, reserved);
    }

    /// The same, with ports that are kept for it already.
    pub(crate) fn start_at(
        &mut self,
        hiring: &Hiring,
        plan: ProcessPlan,
        others: Others,
        reserved: Option<Reserved>,
    ) {
        let (state, reader) = watch::channel(ProcessState::new());
        let supervisor = Supervisor {
            program: hiring.program.clone(),
            restart_wait_max: hiring.restart_wait_max,
            reserved,
            plan: plan.clone(),
            others,
            orders: self.orders.subscribe(),
            cell: StateCell {
                state,
                changes: Arc::clone(&hiring.changes),
            },
        };
        self.tasks.spawn(supervisor.run());
        self.members.push(Member {
            plan,
            state: reader,
        });
    }

    /// Stops all in order; with force from `deadline` on.
    pub(crate) async fn stop(&mut self, deadline: Instant) {
        self.orders.send_replace(Order::StopBy(deadline));
        while self.tasks.join_next().await.is_some() {}
    }

    /// Tells all to end at once.
    pub(crate) fn kill(&self) {
        self.orders.send_replace(Order::Kill);
    }

    /// Waits until all have ended.
    pub(crate) async fn ended(&mut self) {
        while self.tasks.join_next().await.is_some() {}
    }
}

//! Work off the io threads, bounded and ended with the server.
//!
//! **Invariant:** at most [`TASKS_MAX`] run; more are refused, and the caller says "busy". All of them
//! end when this is dropped.

use parking_lot::Mutex;
use tokio::{runtime::Handle, task::JoinSet};

const TASKS_MAX: usize = 8192;

/// See the module.
#[derive(Debug)]
pub(crate) struct Tasks {
    runtime: Handle,
    running: Mutex<JoinSet<()>>,
}

impl Tasks {
    pub(crate) fn new(runtime: Handle) -> Self {
        Self {
            runtime,
            running: Mutex::default(),
        }
    }

    /// Runs `work`; false if too much runs.
    pub(crate) fn run(&self, work: impl Future<Output = ()> + Send + 'static) -> bool {
        let mut running = self.running.lock();
        while running.try_join_next().is_some() {}
        if running.len() >= TASKS_MAX {
            return false;
        }
        running.spawn_on(work, &self.runtime);
        true
    }

    /// Ends everything.
    pub(crate) fn abort(&self) {
        self.running.lock().abort_all();
    }
}

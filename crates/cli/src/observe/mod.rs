//! How a running role is looked at: logs, metrics and health.
//!
//! **Invariant:** every answer of the health page is asked of the running part at that moment;
//! before it runs and while it stops the page says so. Nothing here can change a role's state.

mod http;
mod log;
mod log_queue;
mod page;
mod process;
mod scrape;

pub(crate) use http::Observer;
pub(crate) use log::{LogFormat, finish as finish_log, init as init_log};

use rmq_protocol::body::RestoreStatus;

pub(crate) type Starting = std::sync::Arc<dyn StartSource>;

/// What can be said of a role before it runs.
pub(crate) trait StartSource: Send + Sync {
    /// How far its start has come, in one line.
    fn state(&self) -> String;
    /// The restore of its data, if there is or was one.
    fn restore(&self) -> Option<RestoreStatus> {
        None
    }
    /// All groups of that restore's source.
    fn source_groups(&self) -> Vec<String> {
        Vec::new()
    }
    /// Appends the metrics that exist in every state.
    fn metrics(&self, _out: &mut String) {}
}

impl<F: Fn() -> String + Send + Sync> StartSource for F {
    fn state(&self) -> String {
        self()
    }
}

/// A part that can say how it is.
pub(crate) trait HealthSource: Send + Sync + 'static {
    /// Whether the process does its work at all; if not, it should be started again. Never depends
    /// on other processes.
    fn live(&self) -> Result<(), String>;
    /// Whether clients can use it now.
    fn ready(&self) -> Result<(), String>;
    /// Whether its start is complete.
    fn startup(&self) -> Result<(), String> {
        Ok(())
    }
    /// Whether it may be stopped without harm to others: JSON that says why, `Err` if not.
    fn restart_safety(&self) -> Result<String, String> {
        Ok("{\"safe\":true,\"blocking\":[]}".to_owned())
    }
    /// Whether it has caught up since its start: JSON that says how far, `Err` if not.
    fn recovery(&self) -> Result<String, String> {
        Ok("{\"percent\":100}".to_owned())
    }
    /// Appends its metrics in the Prometheus text form.
    fn metrics(&self, out: &mut String);

    /// Adds those of its metrics that wait for nothing, when [`Self::metrics`] has not returned in time.
    fn vital_metrics(&self, _out: &mut String) {}
}

//! What the operator is started with.
//!
//! **Invariant:** every option has a default that works where the chart puts it; nothing is read
//! from the environment here.

use crate::build::Site;

/// How the operator runs.
#[derive(Clone, Debug)]
pub struct OperatorOptions {
    /// What every cluster is built with.
    pub site: Site,
    /// Namespaces that are watched; all of them when empty.
    pub namespaces: Vec<String>,
    /// Namespaces whose objects may name a cluster in one of `namespaces`.
    pub teams: Vec<String>,
    /// Who this one is: the name of its pod.
    pub identity: String,
    /// Name of the Lease in the operator's own namespace; `None` leads without one.
    pub lease: Option<String>,
    /// Version of this program.
    pub version: String,
    /// Whether nodes may be read: then a master leaves its node before that is drained.
    pub nodes: bool,
    /// Objects of one kind that are looked at at the same time.
    pub concurrency: u16,
}

impl OperatorOptions {
    /// The Lease as `NAMESPACE/NAME`.
    pub(crate) fn lease_path(&self) -> Option<String> {
        let name = self.lease.as_ref()?;
        Some(format!("{}/{name}", self.site.operator_namespace))
    }

    /// Whether objects in `origin` are applied to clusters in `home`.
    pub(crate) fn serves(&self, home: &str, origin: &str) -> bool {
        let has = |all: &[String], name: &str| all.iter().any(|it| it == name);
        self.namespaces.is_empty()
            || (has(&self.namespaces, home) && (home == origin || has(&self.teams, origin)))
    }
}

//! Asks brokers whose signature a call carries. Passwords never leave the brokers.
//!
//! **Invariant:** calls with equal headers share one request, whose result is used for [`FRESH`] at most. Where
//! masters disagree, the one with the newest version of the user decides. A broker that is down, or that does not have
//! the user yet, denies nobody.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rmq_auth::{Acl, Denial, LOGIN_REVISION, USER_REVISION};
use rmq_net::CallError;
use rmq_protocol::body::Grants;
use rmq_protocol::header::{AUTHENTICATE, Authenticate};
use rmq_protocol::remoting::{Command, response_code};
use tokio::sync::OnceCell;

use super::caller::Proof;
use crate::backend::{Cluster, REQUEST_TIMEOUT, request};
use crate::rules::refusal::Refusal;

const FRESH: Duration = Duration::from_secs(2);
/// Of signatures, and of users.
const ENTRIES_MAX: usize = 10_000;

/// A user whose signature a broker has verified.
#[derive(Debug)]
pub(crate) struct User {
    pub(super) name: String,
    pub(super) is_super: bool,
    pub(super) acl: Arc<Acl>,
    version: String,
}

/// Why a call has no user.
#[derive(Clone, Debug)]
pub(super) enum Failure {
    Denied(Denial),
    /// No broker could decide.
    Unavailable(Refusal),
}

type Verdict = Result<Arc<User>, Failure>;

/// One broker's verdict, and the age of the user that it is based on.
struct Opinion {
    verdict: Verdict,
    login_revision: i64,
    revision: i64,
}

impl Opinion {
    /// A decision beats an outage, a newer one an older one, and an acceptance a denial of the same age.
    fn weight(&self) -> (bool, i64, bool) {
        let is_decision = !matches!(self.verdict, Err(Failure::Unavailable(_)));
        (is_decision, self.login_revision, self.verdict.is_ok())
    }
}

/// Recent verdicts. Clients sign anew every second, so all expire together.
#[derive(Debug)]
struct Recent {
    since: Instant,
    verdicts: HashMap<Proof, Arc<OnceCell<Verdict>>>,
}

/// See the module.
#[derive(Debug)]
pub(super) struct Users {
    cluster: Arc<Cluster>,
    fresh: Duration,
    recent: Mutex<Recent>,
    /// By name, so that policies are transferred and compiled only when they change.
    known: Mutex<HashMap<String, Arc<User>>>,
}

impl Users {
    pub(super) fn new(cluster: Arc<Cluster>, recheck: Duration) -> Self {
        Self {
            cluster,
            fresh: FRESH.min(recheck),
            recent: Mutex::new(Recent {
                since: Instant::now(),
                verdicts: HashMap::new(),
            }),
            known: Mutex::default(),
        }
    }

    pub(super) async fn authenticate(&self, proof: &Proof) -> Verdict {
        let name = proof.signed().map_err(Failure::Denied)?.access_key();
        let cell = self.cell(proof);
        let verdict = cell
            .get_or_init(|| Box::pin(self.look_up(name, proof)))
            .await;
        if matches!(verdict, Err(Failure::Unavailable(_))) {
            self.recent.lock().verdicts.remove(proof);
        }
        verdict.clone()
    }

    fn cell(&self, proof: &Proof) -> Arc<OnceCell<Verdict>> {
        let mut recent = self.recent.lock();
        if recent.since.elapsed() >= self.fresh || recent.verdicts.len() >= ENTRIES_MAX {
            recent.since = Instant::now();
            recent.verdicts.clear();
        }
        if let Some(cell) = recent.verdicts.get(proof) {
            return Arc::clone(cell);
        }
        Arc::clone(recent.verdicts.entry(proof.clone()).or_default())
    }

    async fn look_up(&self, name: &str, proof: &Proof) -> Verdict {
        let masters = self.cluster.masters().await.map_err(Failure::Unavailable)?;
        let verdict = self.ask_all(&masters, name, proof).await;
        if !matches!(verdict, Err(Failure::Unavailable(_))) {
            return verdict;
        }
        // During an election replicas stand in. A new one may lack users, so their denials do not count.
        let members = self.cluster.members().await.map_err(Failure::Unavailable)?;
        self.ask_all(&members, name, proof).await.or(verdict)
    }

    /// The verdict of the broker with the newest version of the user.
    async fn ask_all(&self, brokers: &[String], name: &str, proof: &Proof) -> Verdict {
        let mut round = self
            .cluster
            .asker
            .at_once(brokers, |addr| self.ask(addr, name, proof));
        let mut opinions: Vec<Opinion> = Vec::new();
        while let Some((_, outcome)) = round.next().await {
            let opinion = outcome.unwrap_or_else(|error| Opinion {
                verdict: Err(Failure::Unavailable(Refusal::of_call(&error))),
                login_revision: 0,
                revision: 0,
            });
            match opinion.verdict {
                Ok(_) => round.have_enough(),
                Err(Failure::Unavailable(_)) => self.cluster.doubt_masters(),
                Err(Failure::Denied(_)) => {}
            }
            opinions.push(opinion);
        }
        if !round.is_complete() {
            self.cluster.doubt_masters();
        }
        let login = opinions.iter().max_by_key(|it| it.weight());
        match login {
            None => Err(Failure::Unavailable(Refusal::no_master())),
            Some(Opinion {
                verdict: Err(failure),
                ..
            }) => Err(failure.clone()),
            Some(accepting) => {
                let all = opinions.iter().filter(|it| it.verdict.is_ok());
                all.max_by_key(|it| it.revision)
                    .unwrap_or(accepting)
                    .verdict
                    .clone()
            }
        }
    }

    async fn ask(&self, addr: &str, name: &str, proof: &Proof) -> Result<Opinion, CallError> {
        let known = self.known.lock().get(name).cloned();
        let header = Authenticate {
            authorization: proof.authorization.as_str().into(),
            date_time: proof.date_time.as_str().into(),
            known_version: known.as_ref().map(|user| user.version.as_str().into()),
        };
        let command = request(AUTHENTICATE, &header);
        let response = self
            .cluster
            .exchange(addr, command, REQUEST_TIMEOUT)
            .await?;
        let number = |field| response.ext.get(field)?.parse().ok();
        Ok(Opinion {
            login_revision: number(LOGIN_REVISION).unwrap_or(0),
            revision: number(USER_REVISION).unwrap_or(0),
            verdict: self.verdict_of(&response, name, known.as_deref()),
        })
    }

    fn verdict_of(&self, response: &Command, name: &str, known: Option<&User>) -> Verdict {
        if response.code != response_code::SUCCESS {
            return Err(failure_of(
                response.code,
                response.remark.as_deref().unwrap_or_default(),
            ));
        }
        let grants = Grants::from_json(&response.body).map_err(unavailable)?;
        let acl = match (&grants.policies, known) {
            (Some(policies), _) => Arc::new(Acl::new(policies).map_err(unavailable)?),
            (None, Some(known)) => Arc::clone(&known.acl),
            (None, None) => Arc::default(),
        };
        let user = Arc::new(User {
            name: grants.username,
            is_super: grants.is_super,
            version: grants.version,
            acl,
        });
        let mut all = self.known.lock();
        if all.len() > ENTRIES_MAX {
            all.clear();
        }
        all.insert(name.to_owned(), Arc::clone(&user));
        Ok(user)
    }
}

fn failure_of(code: i32, remark: &str) -> Failure {
    match code {
        response_code::NO_PERMISSION if remark == Denial::ServersOnly.to_string() => {
            unavailable("the broker does not accept the proxy as one of the cluster's servers")
        }
        response_code::NO_PERMISSION if remark == Denial::Disabled.to_string() => {
            Failure::Denied(Denial::Disabled)
        }
        response_code::NO_PERMISSION => Failure::Denied(Denial::BadCredentials),
        response_code::REQUEST_CODE_NOT_SUPPORTED => {
            unavailable("Java brokers do not verify gRPC signatures")
        }
        _ => unavailable(remark),
    }
}

fn unavailable(cause: impl std::fmt::Display) -> Failure {
    Failure::Unavailable(Refusal::internal(format!(
        "the proxy cannot verify credentials: {cause}"
    )))
}

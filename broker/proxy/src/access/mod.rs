//! Authentication and authorization of the proxy's clients.
//!
//! **Invariant:** the proxy's rights as a peer never reach a client. A gRPC call is checked here before it has any
//! effect, and its requests to brokers name its caller. A remoting request keeps its own signature and is marked as
//! relayed, so that the broker checks it.

mod caller;
mod denials;
mod mode;
mod users;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rmq_auth::{AuditEvent, AuditLog, Denial};
use rmq_net::tls::PeerMode;
use rmq_protocol::remoting::Command;
use rmq_types::{Clock as _, SystemClock};
use tonic::Request;

pub(crate) use caller::{Caller, Claim};
use denials::Unreported;
use mode::{Level, Mode, Survey};
use users::{Failure, Users};

use crate::backend::Cluster;
use crate::config::Options;
use crate::proto::v2::Code;
use crate::rules::permission::{Permission, Protected};
use crate::rules::refusal::Refusal;

/// See the module.
#[derive(Debug)]
pub(crate) struct Access {
    cluster: Arc<Cluster>,
    own: Mode,
    /// Brokers trust this proxy. If not, they treat its requests as any client's, and nothing is checked here.
    is_peer: bool,
    /// Even the connections that carry remoting clients' requests are trusted.
    dials_as_peer: bool,
    recheck: Duration,
    survey: Mutex<Option<Survey>>,
    users: Users,
    unreported: Unreported,
    pub(crate) audit: AuditLog,
}

impl Access {
    pub(crate) fn new(cluster: &Arc<Cluster>, options: &Options) -> Self {
        Self {
            cluster: Arc::clone(cluster),
            own: Mode::of(&options.access),
            is_peer: options.is_peer(),
            dials_as_peer: options.remoting_tls.peer_mode >= PeerMode::Dial,
            recheck: options.access.recheck,
            survey: Mutex::default(),
            users: Users::new(Arc::clone(cluster), options.access.recheck),
            unreported: Unreported::default(),
            audit: AuditLog::default(),
        }
    }

    /// What a call presents; `None` if this proxy never checks calls.
    pub(crate) fn claim<T>(&self, call: &'static str, request: &Request<T>) -> Option<Claim> {
        self.is_peer.then(|| Claim::of(call, request))
    }

    /// Decides whether a call may be served, and as whom.
    pub(crate) async fn admit(
        &self,
        claim: Option<&Claim>,
        request: &impl Protected,
    ) -> Result<Caller, Refusal> {
        let Some(claim) = claim else {
            return Ok(Caller::Unrestricted);
        };
        let mode = self.survey().await?.mode;
        if mode.authentication == Level::Off {
            return Ok(Caller::Anonymous {
                source: claim.source,
            });
        }
        self.check(claim, &request.permissions(), mode).await
    }

    /// Completes once an admitted call would be denied. An outage of the brokers revokes nothing.
    pub(crate) async fn revoked(&self, claim: Option<&Claim>, needed: &[Permission]) -> Refusal {
        let Some(claim) = claim else {
            return std::future::pending().await;
        };
        loop {
            tokio::time::sleep(self.recheck).await;
            if let Ok(Survey { mode, .. }) = self.survey().await
                && mode.authentication == Level::Enforce
                && let Err(refusal) = Box::pin(self.check(claim, needed, mode)).await
                && refusal.code == Code::Unauthorized
            {
                return refusal;
            }
        }
    }

    /// Prepares a remoting client's request for the broker that will check it.
    pub(crate) async fn relay(
        &self,
        request: &mut Command,
        client: SocketAddr,
    ) -> Result<(), Refusal> {
        if self.own.authentication == Level::Enforce && self.survey().await?.has_open_broker {
            return Err(Refusal::new(
                Code::Unauthorized,
                "the proxy requires authentication, but a broker does not check remoting clients; \
                 set authenticationEnabled on all brokers",
            ));
        }
        if self.dials_as_peer {
            rmq_auth::mark_relayed(&mut request.ext, client);
        }
        Ok(())
    }

    /// Follows the masters' access settings, and reports denied consumers to them, until it is dropped.
    pub(crate) async fn follow_brokers(&self) {
        if self.is_peer {
            futures::future::join(
                self.follow_settings(),
                self.unreported.report(&self.cluster),
            )
            .await;
        }
    }

    async fn follow_settings(&self) {
        loop {
            if let Err(refusal) = self.survey_now().await {
                tracing::debug!(%refusal, "keeping the brokers' last known access settings");
            }
            tokio::time::sleep(self.recheck).await;
        }
    }

    async fn survey(&self) -> Result<Survey, Refusal> {
        let known = *self.survey.lock();
        match known {
            Some(survey) => Ok(survey),
            None => Box::pin(self.survey_now()).await,
        }
    }

    async fn survey_now(&self) -> Result<Survey, Refusal> {
        let previous = *self.survey.lock();
        let survey = Survey::take(&self.cluster, self.own, previous).await?;
        let replaced = self.survey.lock().replace(survey);
        if survey.mode != replaced.map_or(self.own, |it| it.mode) {
            let Mode {
                authentication,
                authorization,
            } = survey.mode;
            tracing::info!(
                ?authentication,
                ?authorization,
                "following the brokers' access settings"
            );
        }
        Ok(survey)
    }

    async fn check(
        &self,
        claim: &Claim,
        needed: &[Permission],
        mode: Mode,
    ) -> Result<Caller, Refusal> {
        let source = claim.source;
        let enforced = mode.authentication == Level::Enforce;
        let user = match self.users.authenticate(&claim.proof).await {
            Ok(user) => user,
            Err(Failure::Unavailable(refusal)) if enforced => return Err(refusal),
            Err(Failure::Unavailable(_)) => return Ok(Caller::Anonymous { source }),
            Err(Failure::Denied(denial)) => {
                self.deny(claim, needed, &denial, mode.authentication)?;
                return Ok(Caller::Anonymous { source });
            }
        };
        if mode.authorization != Level::Off && !user.is_super {
            let mut policies = needed.iter().map(Permission::as_policy);
            policies
                .try_for_each(|(resource, actions)| user.acl.check(resource, actions, source.ip()))
                .or_else(|denial| self.deny(claim, needed, &denial, mode.authorization))?;
        }
        Ok(if enforced {
            Caller::User { user, source }
        } else {
            Caller::Audited { user, source }
        })
    }

    /// Logs a denial, and returns it if it is enforced. Java has one code for both checks.
    fn deny(
        &self,
        claim: &Claim,
        needed: &[Permission],
        denial: &Denial,
        level: Level,
    ) -> Result<(), Refusal> {
        let event = AuditEvent {
            at: SystemClock.now(),
            user: claim.proof.signed().ok().map(|signed| signed.access_key()),
            source: claim.source,
            request: &claim.call,
        };
        self.audit.denied(&event, denial, level == Level::Enforce);
        match level {
            Level::Enforce => {
                self.unreported.note(needed, denial);
                Err(Refusal::new(Code::Unauthorized, denial.to_string()))
            }
            Level::Audit | Level::Off => Ok(()),
        }
    }
}

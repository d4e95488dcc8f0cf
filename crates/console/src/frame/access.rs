//! Who a request is from, and what that user may see and change.
//!
//! The brokers decide. The console asks them, with the user's credentials, which names the user may
//! see. The same request without credentials shows whether they authenticate at all.
//!
//! **Invariant:** nothing is shown before a broker has allowed it, and a broker without ACL, which
//! accepts any password, logs nobody in. With single sign-on, nothing is shown without a login.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use rmq_admin::AdminClient;
use rmq_auth::Credentials;
use rmq_protocol::{body::VisibleNames, remoting::response_code};
use subtle::ConstantTimeEq as _;

use super::{
    Error, Result,
    error::Kind,
    guard,
    input::Input,
    session::{SESSIONS_MAX, Sessions, Throttle},
};
use crate::{GroupUser, Options, oidc::Person};

/// A changed password or permission reaches the lists after this time, and other pages at once.
const RECHECK_AFTER: Duration = Duration::from_secs(10);
const CREDENTIAL_BYTES_MAX: usize = 1024;
/// Begins the key of a session, unlike the cookie of a browser that has not logged in.
const SESSION_MARK: &str = "in.";

/// The user of one request.
pub(super) struct Viewer {
    pub(super) user: Option<String>,
    /// Who acts as that user, after a single sign-on.
    pub(super) person: Option<Arc<Person>>,
    pub(super) admin: AdminClient,
    pub(super) visible: Arc<VisibleNames>,
    pub(super) may_change: bool,
    pub(super) acl_enabled: bool,
}

#[derive(Clone)]
pub(super) enum Login {
    Local(String),
    Broker(String, Arc<Client>, Option<Arc<Person>>),
}

/// A client of the brokers, with their latest verdict on it.
pub(super) struct Client {
    admin: AdminClient,
    checked: tokio::sync::Mutex<Option<Checked>>,
}

struct Checked {
    at: Instant,
    generation: u64,
    verdict: Verdict,
}

/// `None` if the brokers do not accept the client's credentials.
type Verdict = Option<Arc<VisibleNames>>;

pub(super) struct Access {
    options: Options,
    anonymous: Client,
    generation: AtomicU64,
    pub(super) browsers: Mutex<Sessions<Login>>,
    /// Clients that use HTTP Basic, by the hash of their header.
    scripts: Mutex<Sessions<Login>>,
    throttle: Mutex<Throttle>,
}

impl Client {
    fn new(admin: AdminClient) -> Self {
        Self {
            admin,
            checked: tokio::sync::Mutex::default(),
        }
    }
}

impl Access {
    pub(super) fn new(options: &Options) -> Self {
        Self {
            anonymous: Client::new(options.admin.without_credentials()),
            options: options.clone(),
            generation: AtomicU64::new(0),
            browsers: Mutex::new(Sessions::new()),
            scripts: Mutex::new(Sessions::new()),
            throttle: Mutex::default(),
        }
    }

    pub(super) fn nobody(&self) -> Viewer {
        Viewer {
            user: None,
            person: None,
            admin: self.anonymous.admin.clone(),
            visible: Arc::default(),
            may_change: false,
            acl_enabled: false,
        }
    }

    /// Has every user's next request ask the brokers again.
    pub(super) fn invalidate(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) async fn is_acl_enabled(&self) -> Result<bool> {
        Ok(self.public_names().await?.is_none())
    }

    async fn public_names(&self) -> Result<Verdict> {
        match self.verdict(&self.anonymous).await? {
            Some(visible) if visible.authentication => Err(Error::unavailable(
                "the brokers accept the console's requests without credentials, so users' permissions \
                 cannot be enforced; give the console an access key instead of a peer certificate",
            )),
            Some(_) if self.options.oidc.is_some() => Err(Error::unavailable(
                "single sign-on needs brokers that enforce access control, and these do not; set \
                 spec.security.accessControl to Enforced",
            )),
            verdict => Ok(verdict),
        }
    }

    pub(super) async fn identify(&self, input: &Input) -> Result<Viewer> {
        let public = self.public_names().await?;
        let key = input.cookie(guard::SESSION_COOKIE).unwrap_or_default();
        let mut login = self.browsers.lock().get(key, Instant::now());
        // With no user to check it against, the header is meant for a proxy in front.
        if login.is_none() && (public.is_none() || self.options.local_user.is_some()) {
            login = self.basic_login(input).await?;
        }
        if let Some(visible) = public {
            let user = if let Some(Login::Local(user)) = login {
                Some(user)
            } else {
                None
            };
            let may_change = user.is_some() || self.options.anonymous_changes;
            return Ok(Viewer {
                user,
                visible,
                may_change,
                ..self.nobody()
            });
        }
        if let Some(Login::Broker(user, client, person)) = login
            && let Some(visible) = self.verdict(&client).await?
        {
            return Ok(Viewer {
                user: Some(user),
                person,
                admin: client.admin.clone(),
                visible,
                may_change: true,
                acl_enabled: true,
            });
        }
        self.log_out(input);
        Err(Error::new(
            Kind::LoginRequired,
            "this cluster requires a login; use HTTP Basic with a broker user",
        ))
    }

    /// Starts a session and returns its key.
    pub(super) async fn log_in(&self, input: &Input, user: &str, password: &str) -> Result<String> {
        let login = self
            .throttled(input, user, self.check_password(input, user, password))
            .await?;
        self.start_session(input, user, login)
    }

    /// Starts a session in which a person acts as their group's user, and returns its key.
    pub(super) async fn log_in_person(
        &self,
        input: &Input,
        person: Arc<Person>,
        entry: &GroupUser,
    ) -> Result<String> {
        // Fails unless the brokers check passwords.
        self.public_names().await?;
        let GroupUser {
            group,
            user,
            account,
        } = entry;
        let Some((access_key, credentials)) = account else {
            return Err(Error::unavailable(format!(
                "the group {group} acts as the user {user}, whose password the console does not \
                 have; create that user, and try again in two minutes"
            )));
        };
        let client = Client::new(self.options.admin.with_credentials(credentials.clone()));
        if self.verdict(&client).await?.is_none() {
            return Err(Error::forbidden(format!(
                "the group {group} acts as the user {user}, which the brokers refuse; check that it \
                 exists and is enabled"
            )));
        }
        // People who act as one user share its connections to the brokers.
        let shared = self
            .browsers
            .lock()
            .all(Instant::now())
            .find_map(|it| match it.1 {
                Login::Broker(user, client, Some(_)) if user == access_key => {
                    Some(Arc::clone(client))
                }
                _ => None,
            });
        let client = shared.unwrap_or_else(|| Arc::new(client));
        // Sessions are counted for each person, so that a team does not share one user's limit.
        let owner = format!("person {}", person.id);
        let login = Login::Broker(access_key.clone(), client, Some(person));
        self.start_session(input, &owner, login)
    }

    fn start_session(&self, input: &Input, owner: &str, login: Login) -> Result<String> {
        let key = format!("{SESSION_MARK}{}", guard::random_token()?);
        self.log_out(input);
        let mut sessions = self.browsers.lock();
        if sessions.insert(key.clone(), owner, login, Instant::now()) {
            return Ok(key);
        }
        Err(Error::unavailable(format!(
            "the console is at its limit of {SESSIONS_MAX} sessions; try again later, or ask a super user to end some"
        )))
    }

    /// Whether the browser had a session that ended without a logout.
    pub(super) fn has_ended(&self, input: &Input) -> bool {
        let key = input.cookie(guard::SESSION_COOKIE).unwrap_or_default();
        key.starts_with(SESSION_MARK) && self.browsers.lock().get(key, Instant::now()).is_none()
    }

    /// Ends the browser's session, and returns its user and person.
    pub(super) fn log_out(&self, input: &Input) -> Option<(String, Option<Arc<Person>>)> {
        let key = input.cookie(guard::SESSION_COOKIE)?;
        let login = self.browsers.lock().remove(key)?;
        Some(match login {
            Login::Local(user) => (user, None),
            Login::Broker(user, _, person) => (user, person),
        })
    }

    async fn basic_login(&self, input: &Input) -> Result<Option<Login>> {
        let Some(encoded) = input
            .header("authorization")
            .and_then(|header| header.strip_prefix("Basic "))
        else {
            return Ok(None);
        };
        let pair = STANDARD
            .decode(encoded)
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .unwrap_or_default();
        let (user, password) = pair.split_once(':').ok_or_else(wrong_password)?;
        let key = STANDARD.encode(digest(&SHA256, pair.as_bytes()));
        let acl_enabled = self.is_acl_enabled().await?;
        // The cache is behind the throttle too, or a hit would confirm a guess.
        let attempt = async {
            let known = self.scripts.lock().get(&key, Instant::now());
            if let Some(login) =
                known.filter(|login| matches!(login, Login::Broker(..)) == acl_enabled)
            {
                return Ok(login);
            }
            let login = self.check_password(input, user, password).await?;
            self.scripts
                .lock()
                .insert(key.clone(), user, login.clone(), Instant::now());
            Ok(login)
        };
        self.throttled(input, user, Box::pin(attempt))
            .await
            .map(Some)
    }

    async fn throttled(
        &self,
        input: &Input,
        user: &str,
        attempt: impl Future<Output = Result<Login>>,
    ) -> Result<Login> {
        if user.len() > CREDENTIAL_BYTES_MAX {
            return Err(wrong_password());
        }
        let key = format!("{:?} {user}", input.remote);
        if !self.throttle.lock().admit(&key, Instant::now()) {
            return Err(Error::new(
                Kind::TooManyRequests,
                "too many failed logins; try again in a minute",
            ));
        }
        let outcome = attempt.await;
        if !matches!(&outcome, Err(error) if error.kind == Kind::LoginRequired) {
            self.throttle.lock().forgive(&key);
        }
        outcome
    }

    async fn check_password(&self, input: &Input, user: &str, password: &str) -> Result<Login> {
        let login = if password.len() > CREDENTIAL_BYTES_MAX {
            None
        } else if self.is_acl_enabled().await? {
            let client = Client::new(
                self.options
                    .admin
                    .with_credentials(Credentials::new(user, password)),
            );
            let verdict = self.verdict(&client).await?;
            verdict.map(|_| Login::Broker(user.to_owned(), Arc::new(client), None))
        } else {
            let hash = |text: &str| digest(&SHA256, text.as_bytes());
            let local = self.options.local_user.as_ref().filter(|local| {
                bool::from(
                    hash(&local.password)
                        .as_ref()
                        .ct_eq(hash(password).as_ref()),
                ) && local.name == user
            });
            local.map(|local| Login::Local(local.name.clone()))
        };
        let outcome = if login.is_some() { "ok" } else { "refused" };
        tracing::info!(target: "audit", user, remote = input.remote.map(tracing::field::display), outcome, "console login");
        login.ok_or_else(wrong_password)
    }

    async fn verdict(&self, client: &Client) -> Result<Verdict> {
        let mut checked = client.checked.lock().await;
        let generation = self.generation.load(Ordering::Relaxed);
        if let Some(last) = &*checked
            && last.generation == generation
            && last.at.elapsed() < RECHECK_AFTER
        {
            return Ok(last.verdict.clone());
        }
        let was_accepted = checked.as_ref().is_some_and(|last| last.verdict.is_some());
        let verdict = match Box::pin(self.ask_brokers(&client.admin, was_accepted)).await {
            Ok(verdict) => verdict,
            // The map is needed most while all brokers are down, and no permission changes then.
            Err(error) => checked.as_ref().ok_or(error)?.verdict.clone(),
        };
        *checked = Some(Checked {
            at: Instant::now(),
            generation,
            verdict: verdict.clone(),
        });
        Ok(verdict)
    }

    /// Asks every master, and the replicas of a group that has none. One refusal refuses the user.
    async fn ask_brokers(&self, admin: &AdminClient, was_accepted: bool) -> Result<Verdict> {
        let (_, info) = self.options.admin.cluster_info().await?;
        let mut brokers = Vec::new();
        for group in info.broker_addr_table.values() {
            if self
                .options
                .cluster
                .as_ref()
                .is_none_or(|cluster| cluster.as_str() == group.cluster)
            {
                let has_master = group.broker_addrs.contains_key(&0);
                for (_, addr) in group
                    .broker_addrs
                    .iter()
                    .filter(|(id, _)| **id == 0 || !has_master)
                {
                    brokers.push(addr);
                }
            }
        }
        let mut outcome = Err(Error::unavailable(
            "no broker of this cluster is registered with the NameServers",
        ));
        let mut round = admin
            .asker()
            .at_once(brokers, |addr| admin.visible_names_at(addr));
        while let Some((_, response)) = round.next().await {
            match response {
                Ok(names) => {
                    // A broker without ACL accepts anybody, so it must not outrun one that refuses.
                    if names.authentication || was_accepted {
                        round.have_enough();
                    }
                    outcome = Ok(merge(outcome.ok(), names));
                }
                Err(error) if error.code() == Some(response_code::NO_PERMISSION) => {
                    return Ok(None);
                }
                Err(error) => outcome = outcome.map_err(|_| error.into()),
            }
        }
        outcome.map(|names| Some(Arc::new(names)))
    }
}

/// Brokers have different topics, so their names add up; wider rights need all of them to agree.
fn merge(sum: Option<VisibleNames>, mut names: VisibleNames) -> VisibleNames {
    if let Some(mut sum) = sum {
        names.authentication |= sum.authentication;
        names.cluster = (names.cluster || names.everything) && (sum.cluster || sum.everything);
        names.changes = match (names.changes.take(), sum.changes.take()) {
            (Some(mut changes), Some(others)) => {
                for (action, mut resources) in others {
                    changes.entry(action).or_default().append(&mut resources);
                }
                Some(changes)
            }
            _ => None,
        };
        names.everything &= sum.everything;
        names.topics.append(&mut sum.topics);
        names.groups.append(&mut sum.groups);
    }
    names
}

fn wrong_password() -> Error {
    Error::new(
        Kind::LoginRequired,
        "the user name or the password is wrong",
    )
}

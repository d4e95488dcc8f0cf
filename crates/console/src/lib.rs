//! The web console: pages rendered on the server, each of which is also a JSON endpoint.
//!
//! `frame` takes a request through the security checks to a handler and renders the result.
//! `monitor` reads the cluster in the background while the console is in use, and lists and plots share what it reads.
//!
//! `frame` checks the Host header, the CSRF token and the login, then calls a handler with an admin client that signs
//! as the user. The handler's `View` becomes JSON, or a page through a template in `web/`. A change is a `Plan`, which
//! the frame previews, or applies and audits. `monitor/` reads the map every second and one summary per master every
//! ten, and sorts each list once. The brokers report which names a user may see, so the console evaluates no policy. A
//! debug build reads `web/` from `$RMQ_CONSOLE_WEB`.
//!
//! A single sign-on (`oidc/`) ends in the same kind of session as a password: the console holds the passwords of the
//! mapped users, and adds the person for the audit log. `oauth2` makes the code flow and `jsonwebtoken` checks the ID
//! token, over the `reqwest` and `ring` that the binary has anyway. Until the browser returns from the provider, a
//! login exists only in a signed cookie.
//!
//! **Invariant:** a user sees and changes only what the brokers allow that user to. Handlers sign
//! with the user's credentials, and filter what the monitor has read with the console's own.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod frame;
mod messages;
mod monitor;
mod oidc;
mod options;
mod pages;

use std::{fmt, net::SocketAddr, sync::Arc, time::Duration};

use tokio::net::TcpListener;

use frame::{App, Routes};
pub use oidc::{GroupUser, OidcOptions};
pub use options::{LocalUser, Options, Owner, Owners};

/// How long a shutdown waits for changes that are running.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(15);

/// Why the console did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The path prefix is malformed.
    #[error(
        "invalid path prefix {0:?}: expected a path of letters, digits, - and _, such as /rocketmq"
    )]
    PathPrefix(String),
    /// The local user has an empty name or password.
    #[error("the console's user needs a name and a password that are not empty")]
    LocalUser,
    /// The settings of single sign-on are wrong.
    #[error("cannot set up single sign-on: {0}")]
    Oidc(&'static str),
    /// Anybody on the network could make changes.
    #[error("changes without a login are allowed only on a loopback address, not on {0}")]
    NotLoopback(SocketAddr),
    /// The listener is unusable.
    #[error("cannot get the console's address: {0}")]
    Listener(#[from] std::io::Error),
    /// A built-in file or the random number generator is broken.
    #[error("cannot prepare the console: {0}")]
    Internal(String),
}

/// A console that is ready to serve.
pub struct Console(Arc<App>);

impl Console {
    /// Checks the options and loads the built-in files. Connects to nothing yet.
    pub fn new(options: Options) -> Result<Self, StartError> {
        let app = App::new(options.checked()?)
            .map_err(|error| StartError::Internal(error.to_string()))?;
        Ok(Self(Arc::new(app)))
    }

    /// Serves requests and monitors the cluster until `stop` completes.
    pub async fn serve(
        self,
        listener: TcpListener,
        stop: impl Future<Output = ()> + Send,
    ) -> Result<(), StartError> {
        let app = self.0;
        let addr = listener.local_addr()?;
        let is_private = app.options.in_container || addr.ip().to_canonical().is_loopback();
        if app.options.anonymous_changes && !is_private {
            return Err(StartError::NotLoopback(addr));
        }
        let mut routes = Routes::new(Arc::clone(&app));
        pages::routes(&mut routes);
        messages::routes(&mut routes);
        let http = rmq_http::ServeOptions {
            connections_max: 128,
            // A search cursor names every queue of its topic.
            head_bytes_max: 64 * 1024,
            // Longer than an Ingress keeps an idle connection, so that the two do not race.
            head_timeout: Duration::from_secs(75),
            ..rmq_http::ServeOptions::default()
        };
        // The monitor gets its own task: parsing a large cluster must not delay new connections.
        let mut tasks = tokio::task::JoinSet::new();
        let monitored = Arc::clone(&app);
        tasks.spawn(async move { monitored.monitor.run().await });
        tasks.spawn(rmq_http::serve(listener, routes.finish(), http));
        stop.await;
        // The audit log names a change that is still running after this.
        let _ = tokio::time::timeout(SHUTDOWN_GRACE, app.finish_changes()).await;
        tasks.shutdown().await;
        Ok(())
    }
}

impl fmt::Debug for Console {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Console").field(&self.0.options).finish()
    }
}

//! Clients of the proxy at the brokers: who is connected, and what brokers ask of them.
//!
//! **Invariant:** a broker knows a client by its connection, so each client has connections of its
//! own to the masters of its topics; they end with the client. At most `registered_max` clients have
//! them: one beyond is served all the same, and brokers do not show it.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rmq_protocol::message::Record;
use rmq_protocol::remoting::{Command, request_code, response_code};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::sessions::Client;
use crate::backend::{Peer, REQUEST_TIMEOUT, Reply, Upstream};
use crate::proto::v2::telemetry_command::Command as Told;
use crate::proto::v2::{
    Message, PrintThreadStackTraceCommand, RecoverOrphanedTransactionCommand, Resource,
    TelemetryCommand, VerifyMessageCommand,
};
use crate::rpc::Proxy;
use crate::rules::incoming::{self, Popped};
use crate::rules::namespace::{self, Named as _};
use crate::rules::permission::Permission;
use crate::rules::transactions::Half;
use crate::rules::validate::full_name;
use crate::rules::{member, refusal};

/// A client's time for an answer; brokers wait 10 s.
const ANSWER_WITHIN: Duration = Duration::from_secs(8);

/// A client's own connections to brokers.
#[derive(Debug)]
pub(crate) struct Line {
    way: Arc<dyn Upstream>,
    _seats: [OwnedSemaphorePermit; 2],
}

/// Why a client did not respond to a request.
enum NoResponse {
    /// No stream took the request, so the client has not seen it.
    NotSent,
    /// The client may have acted on it.
    TimedOut,
}

/// Who waits for an answer, by client and number.
type Open = HashMap<(String, String), oneshot::Sender<TelemetryCommand>>;

/// Questions that clients have not answered yet.
#[derive(Debug, Default)]
pub(crate) struct Questions {
    open: Mutex<Open>,
    next: AtomicU64,
}

impl Questions {
    fn number(&self) -> String {
        self.next.fetch_add(1, Ordering::Relaxed).to_string()
    }

    /// A client answers; what nobody asked is dropped.
    pub(super) fn answered(&self, client: &str, nonce: &str, answer: TelemetryCommand) {
        let key = (client.to_owned(), nonce.to_owned());
        if let Some(waiting) = self.open.lock().remove(&key) {
            // Who asked may have given up.
            let _ = waiting.send(answer);
        }
    }
}

pub(super) fn telling(command: Told) -> TelemetryCommand {
    TelemetryCommand {
        status: Some(refusal::ok()),
        command: Some(command),
    }
}

impl Proxy {
    /// Tells the masters of a client's topics that it is there.
    pub(crate) fn register(self: &Arc<Self>, client: &str) {
        let proxy = Arc::clone(self);
        let client = client.to_owned();
        self.tasks.spawn(async move { proxy.beat(&client).await });
    }

    /// One heartbeat of a client.
    pub(crate) async fn beat(self: &Arc<Self>, client: &str) {
        let Some(known) = self.sessions.get(client) else {
            return;
        };
        // A registered producer receives transaction checks, which contain messages.
        let admitted = self.access.admit(known.claim.as_ref(), &*known.settings);
        let Ok(caller) = admitted.await else {
            return;
        };
        let Some(line) = self.line(client, caller.name(), &known) else {
            return;
        };
        let mut masters = BTreeSet::new();
        for topic in member::topics(&known.settings) {
            if let Ok(route) = self.cluster.route(&topic).await {
                masters.extend(self.cluster.masters_of(&route));
            }
        }
        let data = member::heartbeat(client, &known.settings, known.changed);
        let mut cmd =
            caller.restrict(Command::request(request_code::HEART_BEAT).with_body(data.to_json()));
        cmd.language = known.language;
        let asker = &self.cluster.asker;
        let mut awaited: BTreeSet<&str> = masters.iter().map(String::as_str).collect();
        let mut round = asker.at_once(&masters, |addr| {
            line.way.call(addr, cmd.clone(), REQUEST_TIMEOUT)
        });
        while let Some((addr, outcome)) = round.next().await {
            awaited.remove(addr);
            // Other clients' heartbeats wait behind this one.
            if outcome.is_ok() && awaited.iter().all(|addr| asker.is_silent(addr)) {
                round.have_enough();
            }
            match outcome {
                Ok(answer) if answer.code == response_code::SUCCESS => {}
                Ok(answer) => {
                    let remark = answer.remark.as_deref().unwrap_or_default();
                    tracing::debug!(
                        client,
                        addr,
                        code = answer.code,
                        remark,
                        "cannot register a client with a broker"
                    );
                }
                Err(error) => {
                    tracing::debug!(client, addr, %error, "cannot register a client with a broker");
                }
            }
        }
    }

    /// The client's connections, opened if it has none and there is room.
    fn line(
        self: &Arc<Self>,
        client: &str,
        user: Option<&str>,
        known: &Client,
    ) -> Option<Arc<Line>> {
        if let Some(line) = &known.line {
            return Some(Arc::clone(line));
        }
        let limit = ("registeredClientsMax", self.options.limits.registered_max);
        let share = self.registered_shares.take(user, limit, 1).ok()?;
        let seat = Arc::clone(&self.registered).try_acquire_owned().ok()?;
        let peer = Asked {
            proxy: Arc::downgrade(self),
            client: client.to_owned(),
        };
        let line = Line {
            way: self.cluster.line(Arc::new(peer)),
            _seats: [share, seat],
        };
        self.sessions.connect(client, Arc::new(line))
    }

    /// Asks a client and waits for its answer.
    async fn question(
        &self,
        client: &str,
        command: impl FnOnce(String) -> Told,
    ) -> Result<TelemetryCommand, NoResponse> {
        let nonce = self.questions.number();
        let key = (client.to_owned(), nonce.clone());
        let (sender, receiver) = oneshot::channel();
        self.questions.open.lock().insert(key.clone(), sender);
        let answer = if self.sessions.tell(client, telling(command(nonce))) {
            let answer = tokio::time::timeout(ANSWER_WITHIN, receiver).await;
            answer.ok().and_then(Result::ok).ok_or(NoResponse::TimedOut)
        } else {
            Err(NoResponse::NotSent)
        };
        self.questions.open.lock().remove(&key);
        answer
    }

    /// What runs in a consumer, with its stack traces if they are asked for (code 307).
    async fn running(&self, client: &str, question: &Command) -> Command {
        let Some(known) = self.sessions.get(client) else {
            return gone();
        };
        let stacks = if question.ext.is_true("jstackEnable") {
            let command =
                |nonce| Told::PrintThreadStackTraceCommand(PrintThreadStackTraceCommand { nonce });
            match self
                .question(client, command)
                .await
                .ok()
                .and_then(|it| it.command)
            {
                Some(Told::ThreadStackTrace(trace)) => trace.thread_stack_trace,
                _ => Some("the client did not report its stack traces".to_owned()),
            }
        } else {
            None
        };
        Command::success(0).with_body(member::running(&known.settings, known.since, stacks))
    }

    /// Whether a client may see the message in a broker's question. A broker that only audits does not check that.
    async fn may_see(
        &self,
        client: &str,
        question: &Command,
        needed: fn(String) -> Permission,
    ) -> bool {
        let (Some(known), Ok((record, _))) =
            (self.sessions.get(client), Record::decode(&question.body))
        else {
            // Nothing will be passed on.
            return true;
        };
        let needed = needed(record.topic.to_owned());
        self.access
            .admit(known.claim.as_ref(), &needed)
            .await
            .is_ok()
    }

    /// Has a client consume one message now (code 309).
    async fn verify(&self, client: &str, question: &Command) -> Command {
        if !self.may_see(client, question, Permission::Subscribe).await {
            let text = "that client may not receive the message";
            return Command::response(0, response_code::NO_PERMISSION).with_remark(text);
        }
        let Some(message) = self.message_of(client, question) else {
            let text = "cannot decode the message";
            return Command::response(0, response_code::SYSTEM_ERROR).with_remark(text);
        };
        let began = self.now();
        let command = |nonce| {
            Told::VerifyMessageCommand(VerifyMessageCommand {
                nonce,
                message: Some(message),
            })
        };
        let answer = match self.question(client, command).await {
            Ok(answer) => answer,
            Err(NoResponse::NotSent) => return gone(),
            Err(NoResponse::TimedOut) => {
                let text = "the client did not report the result of consuming the message";
                return Command::response(0, response_code::CONSUME_MSG_TIMEOUT).with_remark(text);
            }
        };
        let outcome = member::verified(answer.status.as_ref(), self.now().since(began));
        Command::success(0).with_body(outcome.to_json())
    }

    /// The message whose record a broker's question carries, under the name that the client has for its topic.
    fn message_of(&self, client: &str, question: &Command) -> Option<Message> {
        let (record, _) = Record::decode(&question.body).ok()?;
        let known = self.sessions.get(client);
        let mut settings = known.map(|it| (*it.settings).clone()).unwrap_or_default();
        let namespace = settings.namespace().unwrap_or_default();
        let inside = Resource {
            name: namespace::bare(&namespace, record.topic).to_owned(),
            resource_namespace: namespace,
        };
        let topic = if full_name(Some(&inside)) == record.topic {
            inside
        } else {
            Resource {
                resource_namespace: String::new(),
                ..inside
            }
        };
        let popped = Popped {
            topic: &topic,
            answer: &question.body,
            handle: String::new(),
            consumed: record.reconsume_times,
            invisible: Duration::ZERO,
        };
        Some(incoming::message(&record, popped))
    }

    /// Asks a producer what became of a transaction (code 39). Its answer is an EndTransaction.
    fn check_transaction(&self, client: &str, question: &Command) {
        let field = |name: &str| question.ext.get(name).unwrap_or_default();
        let number = |name: &str| field(name).parse::<i64>().ok();
        let Some(message) = self.message_of(client, question) else {
            return tracing::warn!(client, "cannot decode the message of a transaction check");
        };

        let topic = message.topic.as_ref().map(|it| it.name.clone());
        let (Some(topic), Some(queue_offset), Some(commit_log_offset)) = (
            topic,
            number("tranStateTableOffset"),
            number("commitLogOffset"),
        ) else {
            return tracing::warn!(
                client,
                "ignoring a transaction check that lacks its topic or offsets"
            );
        };
        let half = Half {
            broker: field("bname"),
            queue_offset,
            commit_log_offset,
            message_id: field("msgId"),
        };

        let command = RecoverOrphanedTransactionCommand {
            transaction_id: half.transaction_id(),
            message: Some(message),
        };
        if !self.sessions.tell(
            client,
            telling(Told::RecoverOrphanedTransactionCommand(command)),
        ) {
            tracing::debug!(
                client,
                topic,
                "cannot forward a transaction check to the client"
            );
        }
    }
}

fn gone() -> Command {
    Command::response(0, response_code::CONSUMER_NOT_ONLINE)
        .with_remark("the client is no longer connected")
}

/// A client, asked by a broker over its own connection.
struct Asked {
    /// The proxy owns the connection, not the other way round.
    proxy: Weak<Proxy>,
    client: String,
}

impl Peer for Asked {
    fn asked(&self, question: Command) -> Reply {
        let proxy = self.proxy.upgrade();
        let client = self.client.clone();
        Box::pin(async move {
            let proxy = proxy?;
            tracing::debug!(
                client,
                code = question.code,
                "forwarding a broker's request to a client"
            );
            match question.code {
                request_code::GET_CONSUMER_RUNNING_INFO => {
                    Some(proxy.running(&client, &question).await)
                }
                request_code::CONSUME_MESSAGE_DIRECTLY => {
                    Some(proxy.verify(&client, &question).await)
                }
                request_code::CHECK_TRANSACTION_STATE => {
                    if proxy.may_see(&client, &question, Permission::Publish).await {
                        proxy.check_transaction(&client, &question);
                    }
                    None
                }
                request_code::NOTIFY_UNSUBSCRIBE_LITE => {
                    proxy.displaced(&client, &question);
                    None
                }
                // Members share by popping: nobody needs to know who else is there.
                request_code::NOTIFY_CONSUMER_IDS_CHANGED => None,
                code => {
                    let text = format!("gRPC clients do not support requests of type {code}");
                    let refused = Command::response(0, response_code::REQUEST_CODE_NOT_SUPPORTED);
                    Some(refused.with_remark(text))
                }
            }
        })
    }
}

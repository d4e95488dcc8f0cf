//! A history of transactions, and its checker.
//!
//! **Invariant:** a message arrives exactly once if its local transaction committed, and never otherwise. As with
//! stock clients, that transaction runs only after the half message is acknowledged, and ends are sent one way.

use crate::poll::until_done;
use crate::requests::send_header;
use anyhow::Context as _;
use rmq_admin::{
    AdminClient, AdminOptions, Event, FollowOptions, Scope, StartAt, TopicSettings,
    TransactionQuery,
};
use rmq_net::{Client, ClientOptions, Connection, Outbox, Request, Service};
use rmq_protocol::body::{HeartbeatData, ProducerData};
use rmq_protocol::header::{EndTransaction, SendMessageV2};
use rmq_protocol::message::{OffsetId, Record, sys_flag};
use rmq_protocol::remoting::{Command, request_code as code};
use rmq_types::TopicName;
use std::collections::BTreeSet;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// The topic, the producer group and the client id.
const NAME: &str = "transactions";
const LIMIT: Duration = Duration::from_mins(2);
const REQUEST: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(10);

/// The application's database: whether each finished local transaction committed.
#[derive(Debug, Default)]
struct Database(Mutex<Vec<bool>>);

impl Database {
    fn outcomes(&self) -> MutexGuard<'_, Vec<bool>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn response_to(&self, check: &Request<'_>) -> Option<Command> {
        let (record, _) = Record::decode(check.body).ok()?;
        let number = str::from_utf8(record.body).ok()?.parse().ok()?;
        let field = |name| check.header.ext.get(name)?.parse().ok();
        let half = Half {
            number,
            queue_offset: field("tranStateTableOffset")?,
            log_offset: field("commitLogOffset")?,
        };
        Some(half.end(*self.outcomes().get(number)?, true))
    }
}

impl Service for Database {
    fn serve(&self, conn: &Arc<Connection>, requests: &[Request<'_>], _out: &mut Outbox) {
        for end in requests.iter().filter_map(|check| self.response_to(check)) {
            // The broker asks again if this is lost.
            let _ = conn.send(&end);
        }
    }
}

struct Half {
    number: usize,
    queue_offset: i64,
    log_offset: i64,
}

impl Half {
    fn end(&self, commits: bool, from_transaction_check: bool) -> Command {
        Command::oneway(code::END_TRANSACTION).with_header(&EndTransaction {
            topic: Some(NAME.into()),
            producer_group: NAME.into(),
            tran_state_table_offset: self.queue_offset,
            commit_log_offset: self.log_offset,
            commit_or_rollback: if commits {
                sys_flag::TRANSACTION_COMMIT
            } else {
                sys_flag::TRANSACTION_ROLLBACK
            },
            from_transaction_check,
            msg_id: self.number.to_string().into(),
            transaction_id: None,
        })
    }
}

/// A transactional producer with a topic of its own.
#[derive(Debug)]
pub(super) struct TransactionHistory {
    admin: AdminClient,
    client: Client,
    runtime: Runtime,
    topic: TopicName,
    database: Arc<Database>,
}

impl TransactionHistory {
    pub(super) fn new(name_server: &str) -> anyhow::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let (topic, database) = (TopicName::parse(NAME)?, Arc::new(Database::default()));
        let options = ClientOptions {
            on_request: Some(database.clone()),
            ..ClientOptions::default()
        };
        let (admin, client) = runtime.block_on(async {
            (
                AdminClient::new(&[name_server.to_owned()], AdminOptions::default()),
                Client::new(options),
            )
        });
        until_done(LIMIT, "a topic for transactions", || {
            runtime.block_on(admin.create_topic(
                &topic,
                &TopicSettings::default(),
                &Scope::OnlyCluster,
            ))?;
            Ok(runtime.block_on(admin.route(&topic))?)
        })?;
        Ok(Self {
            admin,
            client,
            runtime,
            topic,
            database,
        })
    }

    async fn master(&self) -> anyhow::Result<String> {
        let masters = self.admin.route(&self.topic).await?.masters();
        masters
            .into_iter()
            .next()
            .and_then(|master| master.addr)
            .context("no master")
    }

    async fn begin(&self, master: &str, number: usize) -> anyhow::Result<Half> {
        let header = SendMessageV2 {
            producer_group: NAME.into(),
            sys_flag: sys_flag::TRANSACTION_PREPARED,
            properties: Some(
                format!("TRAN_MSG\x01true\x02PGROUP\x01{NAME}\x02UNIQ_KEY\x01{number}\x02").into(),
            ),
            ..send_header(NAME, (number % 3) as i32)
        };
        let send = Command::request(code::SEND_MESSAGE_V2)
            .with_header(&header)
            .with_body(number.to_string());
        let stored = self.client.call(master, send, REQUEST).await?;
        anyhow::ensure!(
            stored.code == 0,
            "code {}: {:?}",
            stored.code,
            stored.remark
        );
        let field = |name| stored.ext.get(name).unwrap_or_default();
        Ok(Half {
            number,
            queue_offset: field("queueOffset").parse()?,
            log_offset: OffsetId::parse(field("msgId"))?.offset,
        })
    }

    /// Every second transaction commits, and two in five are left to the broker's check.
    async fn transact(&self) -> anyhow::Result<()> {
        let master = self.master().await?;
        let number = self.database.outcomes().len();
        let half = self.begin(&master, number).await;
        let commits = half.is_ok() && number.is_multiple_of(2);
        self.database.outcomes().push(commits);
        let end = half?.end(commits, false);
        if number % 5 < 3 {
            self.client.notify(&master, end).await?;
        }
        Ok(())
    }

    /// Runs so many transactions.
    pub(super) fn add(&self, count: usize) -> anyhow::Result<()> {
        (0..count).try_for_each(|_| {
            until_done(LIMIT, "a transaction", || {
                self.runtime.block_on(self.transact())
            })
        })
    }

    /// Offers to answer checks.
    async fn heartbeat(&self) -> anyhow::Result<()> {
        let data = HeartbeatData {
            client_id: NAME.to_owned(),
            producer_data_set: vec![ProducerData {
                group_name: NAME.to_owned(),
            }],
            ..HeartbeatData::default()
        };
        let beat = Command::request(code::HEART_BEAT).with_body(data.to_json());
        self.client
            .call(&self.master().await?, beat, REQUEST)
            .await?;
        Ok(())
    }

    /// Runs transactions and answers checks while `work` runs.
    pub(super) fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        let (running, stopped) = mpsc::sync_channel::<()>(0);
        std::thread::scope(|scope| {
            scope.spawn(move || {
                while stopped.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                    // A failure is part of the history.
                    let _ = self.runtime.block_on(async {
                        self.transact().await?;
                        self.heartbeat().await
                    });
                }
            });
            let _running = running;
            work()
        })
    }

    /// Waits until every commit has arrived and no transaction is open, and checks what has arrived.
    pub(super) fn verdict(&self) -> anyhow::Result<String> {
        let outcomes = self.database.outcomes().clone();
        let committed: BTreeSet<usize> = (0..outcomes.len())
            .filter(|number| outcomes[*number])
            .collect();
        let arrived = until_done(LIMIT, "the end of every transaction", || {
            let arrived = self.runtime.block_on(self.final_arrivals())?;
            let missing = &committed - &arrived.iter().copied().collect();
            anyhow::ensure!(
                missing.is_empty(),
                "committed and not delivered: {missing:?}"
            );
            Ok(arrived)
        })?;
        let mut owed = committed.clone();
        for number in arrived {
            anyhow::ensure!(
                committed.contains(&number),
                "transaction {number} was rolled back and delivered"
            );
            anyhow::ensure!(
                owed.remove(&number),
                "transaction {number} was delivered twice"
            );
        }
        anyhow::ensure!(!committed.is_empty(), "no transaction was committed");
        Ok(format!(
            "{} of {} transactions committed, each delivered once",
            committed.len(),
            outcomes.len()
        ))
    }

    async fn final_arrivals(&self) -> anyhow::Result<Vec<usize>> {
        self.heartbeat().await?;
        // A Java master does not report them.
        let lists = self
            .admin
            .transactions(&Scope::OnlyCluster, &TransactionQuery::default())
            .await?;
        anyhow::ensure!(
            lists.successes().all(|(_, list)| list.open.is_empty()),
            "transactions are open"
        );
        let options = FollowOptions {
            start: StartAt::First,
            stop_at_end: true,
            ..FollowOptions::new(self.topic.clone())
        };
        let (mut follower, mut arrived) = (self.admin.follow(options).await?, Vec::new());
        while let Some(event) = follower.next().await? {
            let Event::Messages(batch) = event else {
                anyhow::bail!("{event:?}")
            };
            for message in batch.messages {
                arrived.push(str::from_utf8(&message.body)?.parse()?);
            }
        }
        Ok(arrived)
    }
}

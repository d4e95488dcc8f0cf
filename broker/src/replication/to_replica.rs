//! A link to a replica, at the master: greeting, then the log as it grows and what the replica has.
//!
//! **Invariant:** nobody gets a byte who does not name a registered broker of this group. Ours are
//! taken at their word, for behind a Service they call from another address than the registered one; a
//! Java replica must call from that. There is no queue: bytes go from the log to the socket, at most a
//! window ahead of the replica. A link continues on the I/O thread that appended, so it leaves reads of a cold log to
//! workers. It serves the long polls that an acknowledgement wakes, unless the volume has stalled.

use std::{future::poll_fn, io, net::IpAddr, pin::pin, sync::Arc, task::Poll, time::Duration};

use bytes::{Buf, BytesMut};
use rmq_protocol::ha::{
    HaError, Hello, ReplicaFrame, TRANSFER_HEAD_BYTES, Taken, TransferHead, take_from_replica,
    write_handshake,
};
use rmq_replica::{FOLLOWERS_MAX, LinkId, LinkRefused, ReplicaHandshake, Transfer};
use rmq_store::ReadAtError;
use rmq_types::{BrokerId, CommitLogOffset, MasterEpoch, Moment, Pacer, member::histories_differ};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{
    epoch_file,
    port::{Accepted, Port},
    transport::Transport,
};
use crate::shared::{
    Replication, Shared,
    role::{NextTransfer, Signal},
};

/// How long a greeting may take.
const GREETING_MAX: Duration = Duration::from_secs(5);
/// How often and how long a broker is looked for among the members.
const MEMBER_LOOKS: u32 = 10;
const MEMBER_PAUSE: Duration = Duration::from_millis(50);
/// Before a link is closed for a reason that the next one will have too.
const REST: Duration = Duration::from_secs(1);
/// Longest greeting: an introduction and a handshake.
const GREETING_BYTES_MAX: usize = 512;
/// Links and greetings at one time.
const LINKS_MAX: usize = 2 * FOLLOWERS_MAX;
/// Rest after the system refused to accept.
const ACCEPT_REST: Duration = Duration::from_millis(100);
/// Acknowledgements read at once.
const ACKS_BYTES: usize = 4096;
/// Bytes further behind than this may have left the page cache.
const COLD_BYTES: u64 = 16 << 20;

/// Why a link ended.
#[derive(Debug, thiserror::Error)]
enum End {
    #[error("the replica closed the connection")]
    Closed,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("replication protocol error: {0}")]
    Protocol(#[from] HaError),
    #[error("timed out waiting for the handshake")]
    Silent,
    #[error("the handshake has an unexpected type or length")]
    Greeting,
    #[error("the replica belongs to group {0}")]
    OtherGroup(String),
    #[error("the replica's log has a different history")]
    OtherHistory,
    #[error("broker {0} did not connect from its registered address")]
    Address(BrokerId),
    #[error("this broker is not master")]
    NotMaster,
    #[error(transparent)]
    Refused(#[from] LinkRefused),
    #[error(transparent)]
    Log(#[from] ReadAtError),
}

struct Link {
    shared: Arc<Shared>,
    replication: Arc<Replication>,
    id: LinkId,
    stream: Transport,
    inbox: BytesMut,
    /// The fewest bytes that the replica has lacked so far; 0 if it connected in sync.
    backlog: u64,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.report_end();
    }
}

/// Serves the port. A link ends with the role in which it began, or with this task. It keeps what `list` returns for it.
pub(super) async fn accept<L: Send + 'static>(
    shared: Arc<Shared>,
    replication: Arc<Replication>,
    mut port: Port,
    list: impl Fn(&Transport) -> L,
) {
    let mut links = JoinSet::new();
    loop {
        tokio::select! {
            accepted = port.accept() => match accepted {
                Ok(accepted) if links.len() < LINKS_MAX => {
                    let id = replication.new_link();
                    let listed = list(&accepted.transport);
                    let serving = serve(Arc::clone(&shared), Arc::clone(&replication), accepted, id);
                    let serving = within_term(Arc::clone(&replication), serving);
                    let serving = async move {
                        serving.await;
                        drop(listed);
                    };
                    replication.keep_link(id, links.spawn(rmq_net::roaming(serving)));
                }
                Ok(accepted) => tracing::warn!(
                    peer = %accepted.peer,
                    "closed a replication connection: too many are open"
                ),
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a replication connection");
                    sleep(ACCEPT_REST).await;
                }
            },
            Some(ended) = links.join_next() => {
                if let Err(error) = ended && error.is_panic() {
                    tracing::error!(%error, "a replication connection panicked");
                }
            }
        }
    }
}

/// Aborting a link would not stop a step that is running on another thread. That step could send bytes of a
/// later epoch as those of its own.
async fn within_term(replication: Arc<Replication>, link: impl Future<Output = ()>) {
    let (term, mut link) = (replication.term(), pin!(link));
    poll_fn(|cx| {
        replication
            .in_term(term, || link.as_mut().poll(cx))
            .unwrap_or(Poll::Ready(()))
    })
    .await;
}

/// Serves one connection to its end.
async fn serve(
    shared: Arc<Shared>,
    replication: Arc<Replication>,
    Accepted { transport, peer }: Accepted,
    id: LinkId,
) {
    let mut link = Link {
        shared,
        replication,
        id,
        stream: transport,
        inbox: BytesMut::new(),
        backlog: 0,
    };
    let ended = match link.greet(peer.ip()).await {
        Ok(broker) => {
            tracing::info!(%broker, %peer, tls = link.stream.is_encrypted(), "replica connected");
            link.shared.role.capabilities().outdated.notify_one();
            link.replication.signal(Signal::Pass);
            link.stream().await
        }
        Err(end) => Err(end),
    };
    // Sends wait for the replica until the master knows, so this comes before any rest.
    link.report_end();
    match ended {
        Ok(()) => {}
        Err(End::Closed | End::NotMaster | End::Refused(LinkRefused::OldEpoch(_))) => {
            tracing::debug!(%peer, "replica disconnected");
        }
        Err(end @ End::Refused(LinkRefused::Stranger(_))) => {
            // It may have registered a moment ago.
            link.replication.signal(Signal::Members);
            tracing::warn!(%peer, reason = %end, "refused a replication connection");
        }
        Err(end @ End::Refused(LinkRefused::NewerEpoch(_))) => {
            link.replication.signal(Signal::Heartbeat);
            tracing::warn!(%peer, reason = %end, "closed a replication connection");
        }
        Err(End::Refused(end @ LinkRefused::Deleted { .. })) => {
            tracing::error!(%peer, reason = %end,
                "a replica is too far behind to catch up: it sets its log aside and copies the whole \
                 log again. If it is a Java broker, empty its store folder");
            sleep(REST).await;
        }
        Err(end) => {
            tracing::warn!(%peer, reason = %end, "closed a replication connection");
            sleep(REST).await;
        }
    }
}

/// Serves a plain connection as if the port had accepted it.
#[cfg(test)]
pub(crate) async fn serve_plain(shared: Arc<Shared>, stream: tokio::net::TcpStream, id: LinkId) {
    let replication = Arc::clone(shared.role.member().unwrap());
    let accepted = Accepted {
        peer: stream.peer_addr().unwrap(),
        transport: Transport::Plain(stream),
    };
    serve(shared, replication, accepted, id).await;
}

impl Link {
    /// Tells the master that this link carries nothing any more. A second call changes nothing.
    fn report_end(&self) {
        self.replication.replica_unlinked(self.id);
        self.replication.grown().leave(self.id);
        // A spare replica is needed now.
        self.replication.grown().ring();
    }

    /// Hears who calls, and answers with the epochs of the log.
    async fn greet(&mut self, from: IpAddr) -> Result<BrokerId, End> {
        let hearing = timeout(GREETING_MAX, self.hear());
        let (hello, handshake) = hearing.await.map_err(|_| End::Silent)??;
        let broker = handshake.broker;
        self.wait_for_member(broker).await;
        let credentials = hello.as_ref().and_then(|hello| hello.credentials);
        let history = credentials.and_then(|credentials| credentials.history);
        if histories_differ(history, self.replication.history()) {
            return Err(End::OtherHistory);
        }
        match hello {
            Some(hello) if hello.group != self.shared.identity.name => {
                return Err(End::OtherGroup(hello.group.to_string()));
            }
            Some(_) => {}
            None if self.replication.is_address_of(broker, from) => {}
            None => return Err(End::Address(broker)),
        }
        let bounds = self.shared.store.log_bounds();
        let linked = self.replication.replica_linked(bounds, self.id, handshake);
        let welcome = linked.ok_or(End::NotMaster)??;
        self.backlog = if welcome.is_in_set { 0 } else { u64::MAX };
        let epochs = welcome.epochs;
        let last = epochs.last().map_or(0, |last| last.epoch.get());
        let mut out = BytesMut::new();
        write_handshake(
            welcome.log_end.get() as i64,
            last,
            &epoch_file::to_wire(&epochs),
            &mut out,
        );
        self.stream.write(&out).await?;
        Ok(broker)
    }

    /// A broker links a moment after it registered: the controllers are asked before it is refused.
    async fn wait_for_member(&self, broker: BrokerId) {
        for _ in 0..MEMBER_LOOKS {
            if self.replication.is_member(broker) {
                return;
            }
            self.replication.signal(Signal::Members);
            sleep(MEMBER_PAUSE).await;
        }
    }

    async fn hear(&mut self) -> Result<(Option<Hello>, ReplicaHandshake), End> {
        let mut hello: Option<Hello> = None;
        loop {
            match take_from_replica(&self.inbox)? {
                Taken::Incomplete { needed } => {
                    if needed > GREETING_BYTES_MAX {
                        return Err(End::Greeting);
                    }
                    if self.stream.read(&mut self.inbox).await? == 0 {
                        return Err(End::Closed);
                    }
                }
                Taken::Frame(frame, length) => {
                    self.inbox.advance(length);
                    match frame {
                        ReplicaFrame::Hello(said) if hello.is_none() => hello = Some(said),
                        ReplicaFrame::Handshake {
                            sync_from_last_file,
                            async_learner,
                            broker_id,
                        } if hello.as_ref().is_none_or(|h| h.broker_id == broker_id) => {
                            let handshake = ReplicaHandshake {
                                // Checked to be none below 0.
                                broker: BrokerId::new(broker_id.unsigned_abs()),
                                epoch: hello.as_ref().map(|h| MasterEpoch::new(h.master_epoch)),
                                learner: async_learner,
                                from_last_file: sync_from_last_file,
                                generation: hello
                                    .as_ref()
                                    .and_then(|h| Some(h.credentials?.generation)),
                            };
                            return Ok((hello, handshake));
                        }
                        _ => return Err(End::Greeting),
                    }
                }
            }
        }
    }

    /// Sends the log for as long as the link lasts.
    async fn stream(&mut self) -> Result<(), End> {
        let replication = Arc::clone(&self.replication);
        self.inbox.reserve(ACKS_BYTES);
        // One timer for all turns: each new one that is the runtime's earliest costs a system call.
        let (mut alarm, mut set_for) = (pin!(sleep(Duration::ZERO)), None);
        replication.grown().join(self.id).await;
        loop {
            // From here on nothing is missed.
            let grown = replication.grown().next_ring();
            let due = self.send_what_is_new().await?;
            if set_for.replace(due) != Some(due) || alarm.is_elapsed() {
                alarm.as_mut().reset(replication.instant_of(due).into());
            }
            tokio::select! {
                read = self.stream.read(&mut self.inbox) => {
                    if read? == 0 {
                        return Err(End::Closed);
                    }
                    self.take_acks()?;
                }
                () = grown => {}
                () = &mut alarm => {}
            }
        }
    }

    /// Hands what the replica said to the machine, and lets go what waited for it.
    fn take_acks(&mut self) -> Result<(), End> {
        let mut newest = None;
        while let Taken::Frame(frame, length) = take_from_replica(&self.inbox)? {
            self.inbox.advance(length);
            let ReplicaFrame::Transfer { max_offset } = frame else {
                return Err(End::Greeting);
            };
            newest = Some(CommitLogOffset::new(max_offset.unsigned_abs()));
        }
        let Some(acked) = newest else {
            return Ok(());
        };
        let taken = self.replication.replica_acknowledged(self.id, acked);
        taken.ok_or(End::NotMaster)??;
        if self.replication.is_stalled() {
            // This link may already have had to leave one blocked thread.
            self.replication.release_on_worker(&self.shared);
        } else {
            self.replication.release(&self.shared);
        }
        Ok(())
    }

    /// Returns when the next transfer is due.
    async fn send_what_is_new(&mut self) -> Result<Moment, End> {
        loop {
            let bounds = self.shared.store.log_bounds();
            let next = self.replication.next_transfer(bounds, self.id);
            let NextTransfer { transfer, due } = next.ok_or(End::NotMaster)??;
            let Some(transfer) = transfer else {
                return Ok(due);
            };
            let resumes_at = self.pace(&transfer, bounds.end.get());
            self.send(transfer, bounds.end.get()).await?;
            if let Some(at) = resumes_at {
                sleep_until(at).await;
            }
            if transfer.bytes == 0 || transfer.offset.advance(transfer.bytes.into()) == bounds.end {
                return Ok(due);
            }
            // What the replica has said meanwhile opens the window and answers clients.
            match self.stream.try_read(&mut self.inbox) {
                Ok(0) => return Err(End::Closed),
                Ok(_) => self.take_acks()?,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// When the transfer after this one may begin. Only ground that the replica gains counts against the limit, so a
    /// copy ends however fast the log grows.
    fn pace(&mut self, transfer: &Transfer, end: u64) -> Option<Instant> {
        let bytes = u64::from(transfer.bytes);
        let left = end.saturating_sub(transfer.offset.get() + bytes);
        let gained = self.backlog.checked_sub(left).filter(|it| *it > 0)?;
        self.backlog = left;
        let rate = self.shared.settings.get().ha_copy_bytes_per_second.get();
        let heartbeat = Duration::from_millis(self.replication.options().master.heartbeat);
        let pause = Pacer::time_for(gained.min(bytes), rate.unsigned_abs()).min(heartbeat);
        (left > 0 && !pause.is_zero()).then(|| Instant::now() + pause)
    }

    /// Sends a part of the log; one that spans two files goes in two frames.
    async fn send(&mut self, transfer: Transfer, end: u64) -> Result<(), End> {
        if transfer.bytes == 0 {
            let head = head_of(&transfer, transfer.offset, 0);
            return Ok(self.stream.write(&head).await?);
        }
        let (mut from, mut left) = (transfer.offset, transfer.bytes as usize);
        while left > 0 {
            let length = if self.backlog > 0 || end.saturating_sub(from.get()) > COLD_BYTES {
                // To verify and copy these bytes may mean to wait for the disk.
                let shared = Arc::clone(&self.shared);
                let read = move || shared.store.log_part(from, left).map(|part| part.to_vec());
                let copy = tokio::task::spawn_blocking(read).await;
                self.write_part(&transfer, from, &copy.map_err(io::Error::other)??)
                    .await?
            } else {
                let part = self.shared.store.log_part(from, left)?;
                self.write_part(&transfer, from, &part).await?
            };
            from = from.advance(length as u64);
            left -= length;
        }
        Ok(())
    }

    /// Writes one frame of a transfer; returns the length of its body.
    async fn write_part(
        &mut self,
        transfer: &Transfer,
        from: CommitLogOffset,
        part: &[u8],
    ) -> Result<usize, End> {
        if part.is_empty() {
            // The log was cut meanwhile: this broker is not master any more.
            return Err(End::NotMaster);
        }
        self.stream
            .write_frame(&head_of(transfer, from, part.len()), part)
            .await?;
        Ok(part.len())
    }
}

fn head_of(transfer: &Transfer, from: CommitLogOffset, bytes: usize) -> BytesMut {
    let head = TransferHead {
        offset: from.get() as i64,
        epoch: transfer.epoch.epoch.get(),
        epoch_start: transfer.epoch.start.get() as i64,
        confirm_offset: transfer.confirm.get() as i64,
    };
    let mut out = BytesMut::with_capacity(TRANSFER_HEAD_BYTES);
    // Never more than the transfer, whose bytes are a u32.
    head.write(bytes as u32, &mut out);
    out
}

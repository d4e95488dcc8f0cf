//! The request table: for each code its handler, its thread, the role that it needs and who may send it.

use std::sync::Arc;

use rmq_net::Outbox;
use rmq_protocol::{
    header,
    remoting::{Command, request_code as code},
};

use super::rule;
use crate::{
    admin,
    clients::{heartbeat, queue_lock},
    features::Features,
    forward, integrity, pop,
    pull::{self, offset},
    replication,
    send::send_back,
    shared::{Answer, Call, Failure, Needs, access::Rule},
    timer, transaction, users,
};

/// How a request is served.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Run {
    /// With the sends that follow it.
    Send,
    /// With the acks that follow it.
    Ack,
    /// On the io thread: it only touches memory.
    Quick(fn(&Arc<Features>, &Call<'_>) -> Answer),
    /// On a worker: it may wait for a disk or a peer.
    Slow(fn(&Arc<Features>, &Call<'_>) -> Answer),
    /// On the io thread, by a handler that writes the response itself.
    Direct(fn(&Arc<Features>, &Call<'_>, &mut Outbox)),
    /// The same for a request that may wait for messages, which the VIP channel does not serve.
    Poll(fn(&Arc<Features>, &Call<'_>, &mut Outbox)),
    /// On the io thread, by a handler that may park its response.
    Parking(fn(&Arc<Features>, &Call<'_>) -> MaybeParked),
    /// A reply message, which waits for its requester without a thread.
    Reply,
}

/// `None`: the response is sent when the log is committed.
type MaybeParked = Result<Option<Command>, Failure>;

/// What the table says about a code.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    pub(super) run: Run,
    pub(super) needs: Needs,
    pub(super) rule: Rule,
}

/// Binds a handler to the field of [`Features`] that it takes; without a field it takes them all.
macro_rules! run {
    (Direct($state:ident, $handler:path)) => { Run::Direct(|all, call, out| $handler(&all.$state, call, out)) };
    (Poll($state:ident, $handler:path)) => { Run::Poll(|all, call, out| $handler(&all.$state, call, out)) };
    ($kind:ident($state:ident, $handler:path)) => { Run::$kind(|all, call| $handler(&all.$state, call)) };
    ($kind:ident $(($handler:path))?) => { Run::$kind $(($handler))? };
}

macro_rules! requests {
    ($($code:pat => $kind:ident $(($($handler:tt)*))?, $needs:ident, $rule:path;)*) => {
        /// The row of a request code, if this broker serves it.
        #[inline]
        pub(crate) fn row(request: i32) -> Option<Row> {
            let (run, needs, rule) = match request {
                $($code => (run!($kind $(($($handler)*))?), Needs::$needs, $rule),)*
                _ => return None,
            };
            Some(Row { run, needs, rule })
        }
    };
}

requests! {
    // Producers.
    code::SEND_MESSAGE | code::SEND_MESSAGE_V2 | code::SEND_BATCH_MESSAGE => Send, Sender, rule::SEND;
    code::SEND_REPLY_MESSAGE | code::SEND_REPLY_MESSAGE_V2 => Reply, Master, rule::REPLY;

    // Timer messages.
    code::RECALL_MESSAGE => Parking(timers, timer::request::recall), Master, rule::RECALL;
    code::GET_TIMER_CHECK_POINT => Slow(timers, timer::java::checkpoint), Any, rule::CLUSTER_GET;
    code::GET_TIMER_METRICS => Slow(timers, timer::java::counts), Any, rule::CLUSTER_GET;
    header::LIST_TIMERS => Slow(timers, timer::report::list), Log, rule::WAITING_LIST;

    // Transactions.
    code::END_TRANSACTION => Parking(transactions, transaction::end), Master, rule::BY_RECORD;
    code::RESUME_CHECK_HALF_MESSAGE => Slow(transactions, transaction::resume), Master, rule::CLUSTER_UPDATE;
    header::LIST_TRANSACTIONS => Slow(transactions, transaction::list), Any, rule::WAITING_LIST;

    // Membership of groups.
    code::HEART_BEAT => Slow(shared, heartbeat::heartbeat), Any, rule::HEARTBEAT;
    code::UNREGISTER_CLIENT => Quick(shared, heartbeat::unregister), Any, rule::UNREGISTER;
    code::CHECK_CLIENT_CONFIG => Quick(shared, heartbeat::check_config), Any, rule::ANY_USER;
    code::GET_CONSUMER_LIST_BY_GROUP => Quick(shared, heartbeat::consumer_ids), Any, rule::CONSUMERS_GET;
    code::LOCK_BATCH_MQ => Parking(shared, queue_lock::lock_batch), Progress, rule::LOCK;
    code::UNLOCK_BATCH_MQ => Quick(shared, queue_lock::unlock_batch), Progress, rule::LOCK;

    // Pull consumers.
    code::PULL_MESSAGE | code::LITE_PULL_MESSAGE => Poll(pulls, pull::serve), Any, rule::PULL;
    code::CONSUMER_SEND_MSG_BACK => Slow(sends, send_back::send_back), Master, rule::SEND_BACK;
    code::QUERY_CONSUMER_OFFSET => Quick(shared, offset::query), Log, rule::OFFSET_GET;
    code::UPDATE_CONSUMER_OFFSET => Quick(shared, offset::update), Progress, rule::OFFSET_COMMIT;
    code::GET_MAX_OFFSET => Quick(shared, offset::max), Log, rule::TOPIC_GET;
    code::GET_MIN_OFFSET => Quick(shared, offset::min), Log, rule::TOPIC_GET;
    code::SEARCH_OFFSET_BY_TIMESTAMP => Slow(shared, offset::search), Log, rule::TOPIC_GET;
    code::GET_EARLIEST_MSG_STORETIME => Slow(shared, offset::earliest), Log, rule::TOPIC_GET;

    // Pop consumers.
    code::POP_MESSAGE | code::NOTIFICATION => Poll(pops, pop::handler::serve_direct), Master, rule::POP;
    code::PEEK_MESSAGE => Direct(pops, pop::handler::serve_direct), Master, rule::POP;
    code::CHANGE_MESSAGE_INVISIBLETIME => Direct(pops, pop::handler::serve_direct), Master, rule::ACK;
    code::ACK_MESSAGE => Ack, Master, rule::ACK;
    code::BATCH_ACK_MESSAGE => Quick(pops, pop::handler::batch_ack), Master, rule::BATCH_ACK;
    code::POLLING_INFO => Quick(pops, pop::handler::polling_info), Any, rule::OFFSET_GET;
    code::POP_ROLLBACK => Quick(shared, pop::handler::rollback), Master, rule::CLUSTER_UPDATE;

    // Controllers and other members.
    code::NOTIFY_BROKER_ROLE_CHANGED => Quick(shared, replication::role_changed), Any, rule::SERVERS;
    code::EXCHANGE_BROKER_HA_INFO => Quick(shared, replication::exchange_ha), Any, rule::SERVERS;
    code::GET_BROKER_HA_STATUS => Quick(shared, replication::ha_status), Any, rule::CLUSTER_GET;
    code::GET_BROKER_EPOCH_CACHE => Quick(shared, replication::epoch_cache), Any, rule::CLUSTER_GET;
    header::FORWARD_FOR => Quick(shared, forward::introduce), Any, rule::SERVERS;
    header::VOUCH => Quick(shared, replication::vouch), Any, rule::SERVERS;
    header::REPORT_NOW => Quick(shared, replication::report_now), Any, rule::SUPER;
    header::FENCE_WRITES => Slow(shared, replication::fence), Any, rule::SUPER;
    header::FETCH_LOG_RANGE => Slow(shared, integrity::fetch_range), Any, rule::SERVERS;
    replication::QUEUE_ENDS => Slow(shared, replication::queue_ends), Any, rule::SERVERS;

    // Users and policies.
    code::AUTH_CREATE_USER => Slow(users, users::requests::create), Master, rule::MANAGE_USERS;
    code::AUTH_UPDATE_USER => Slow(users, users::requests::update), Master, rule::MANAGE_USERS;
    code::AUTH_DELETE_USER => Slow(users, users::requests::delete), Master, rule::MANAGE_USERS;
    code::AUTH_GET_USER => Quick(shared, users::requests::get), Any, rule::CLUSTER_GET;
    code::AUTH_LIST_USER => Slow(shared, users::requests::list), Any, rule::CLUSTER_GET;
    code::AUTH_CREATE_ACL | code::AUTH_UPDATE_ACL => Slow(users, users::acl::put), Master, rule::MANAGE_USERS;
    code::AUTH_DELETE_ACL => Slow(users, users::acl::delete), Master, rule::MANAGE_USERS;
    code::AUTH_GET_ACL => Slow(shared, users::acl::get), Any, rule::CLUSTER_GET;
    code::AUTH_LIST_ACL => Slow(shared, users::acl::list), Any, rule::CLUSTER_GET;
    header::AUTHENTICATE => Quick(shared, users::requests::authenticate), Any, rule::SERVERS;
    users::GET_USER_TABLE => Slow(shared, users::requests::table), Any, rule::SERVERS;

    // Administration.
    header::VERIFY_LOG => Quick(integrity, integrity::verify), Any, rule::CLUSTER_UPDATE;
    header::LIST_SAVED_TAILS => Slow(shared, integrity::list_tails), Any, rule::CLUSTER_GET;
    header::READ_SAVED_TAIL => Slow(shared, integrity::read_tail), Any, rule::SUPER;
    header::DELETE_SAVED_TAIL => Slow(integrity, integrity::delete_tail), Any, rule::CLUSTER_UPDATE;
    code::UPDATE_AND_CREATE_TOPIC => Slow(shared, admin::topic::create), Master, rule::TOPIC_PUT;
    code::UPDATE_AND_CREATE_TOPIC_LIST => Slow(shared, admin::topic::create_list), Master, rule::TOPICS_PUT;
    code::DELETE_TOPIC_IN_BROKER => Slow(shared, admin::topic::delete), Tables, rule::TOPIC_DELETE;
    code::DELETE_TOPIC_IN_BROKER_LIST => Slow(shared, admin::topic::delete_list), Tables, rule::TOPICS_DELETE;
    code::GET_TOPIC_CONFIG => Quick(shared, admin::topic_view::one), Any, rule::TOPIC_GET;
    code::GET_ALL_TOPIC_CONFIG => Slow(shared, admin::topic_view::all), Any, rule::CLUSTER_GET;
    code::GET_SYSTEM_TOPIC_LIST_FROM_BROKER => Slow(shared, admin::topic_view::system_list), Any, rule::CLUSTER_GET;
    code::GET_TOPIC_STATS_INFO => Slow(shared, admin::topic_view::stats), Any, rule::TOPIC_GET;
    code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => Slow(shared, admin::group::create), Master, rule::GROUP_PUT;
    code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => Slow(shared, admin::group::create_list), Master, rule::GROUPS_PUT;
    code::GET_SUBSCRIPTIONGROUP_CONFIG => Quick(shared, admin::group::one), Any, rule::GROUP_GET;
    code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG => Slow(shared, admin::group::all), Any, rule::CLUSTER_GET;
    code::DELETE_SUBSCRIPTIONGROUP => Slow(shared, admin::group::delete), Tables, rule::GROUP_DELETE;
    code::DELETE_SUBSCRIPTION_GROUP_LIST => Slow(shared, admin::group::delete_list), Tables, rule::GROUPS_DELETE;
    code::UPDATE_AND_GET_GROUP_FORBIDDEN => Slow(shared, admin::group::forbid), Master, rule::GROUP_UPDATE;
    code::UPDATE_BROKER_CONFIG => Slow(shared, admin::config::update), Any, rule::CLUSTER_UPDATE;
    code::GET_BROKER_CONFIG => Quick(shared, admin::config::show), Any, rule::CLUSTER_GET;
    code::GET_BROKER_RUNTIME_INFO => Slow(admin::runtime::info), Any, rule::CLUSTER_GET;
    code::VIEW_BROKER_STATS_DATA => Quick(shared, admin::runtime::view_stats), Any, rule::CLUSTER_GET;
    code::GET_CONSUMER_CONNECTION_LIST => Quick(shared, admin::sessions::consumers), Any, rule::CONSUMERS_INSPECT;
    code::GET_PRODUCER_CONNECTION_LIST => Quick(shared, admin::sessions::producers), Any, rule::CLUSTER_GET;
    code::GET_ALL_PRODUCER_INFO => Quick(shared, admin::sessions::all_producers), Any, rule::CLUSTER_GET;
    code::QUERY_MESSAGE => Slow(shared, admin::query::by_key), Any, rule::TOPIC_READ;
    code::VIEW_MESSAGE_BY_ID => Slow(shared, admin::query::by_offset), Any, rule::BY_RECORD;
    code::QUERY_CONSUME_QUEUE => Slow(shared, admin::query::queue_entries), Any, rule::TOPIC_READ;
    code::GET_CONSUME_STATS => Slow(admin::progress::of_group), Any, rule::CONSUMERS_INSPECT;
    header::GET_DELIVERY => Slow(admin::delivery::of_message), Any, rule::DELIVERY_GET;
    header::GET_GROUP_HISTORY => Slow(shared, admin::history::of_group), Any, rule::CONSUMERS_INSPECT;
    header::MARK_RESENT => Slow(shared, admin::history::mark_resent), Tables, rule::CONSUME_DIRECTLY;
    code::GET_BROKER_CONSUME_STATS => Slow(admin::progress::of_all_groups), Any, rule::CLUSTER_GET;
    header::GET_ACTIVITY => Slow(admin::activity::summary), Any, rule::CLUSTER_GET;
    header::GET_VISIBLE_NAMES => Slow(shared, admin::activity::visible_names), Any, rule::ANY_USER;
    code::QUERY_CONSUME_TIME_SPAN => Slow(admin::progress::time_span), Any, rule::GROUP_GET;
    code::QUERY_CORRECTION_OFFSET => Slow(shared, admin::progress::corrections), Any, rule::TOPIC_READ;
    code::GET_ALL_CONSUMER_OFFSET => Slow(shared, admin::progress::all_offsets), Any, rule::CLUSTER_GET;
    code::GET_ALL_DELAY_OFFSET => Quick(admin::progress::delay_offsets), Any, rule::CLUSTER_GET;
    code::QUERY_TOPIC_CONSUME_BY_WHO => Quick(shared, admin::who::groups_of_topic), Any, rule::TOPIC_READ;
    code::QUERY_TOPICS_BY_CONSUMER => Quick(shared, admin::who::topics_of_group), Any, rule::GROUP_GET;
    code::QUERY_SUBSCRIPTION_BY_CONSUMER => Quick(shared, admin::who::subscription), Any, rule::GROUP_GET;
    code::INVOKE_BROKER_TO_RESET_OFFSET => Slow(admin::reset::reset), Tables, rule::GROUP_UPDATE;
    code::CLONE_GROUP_OFFSET => Slow(admin::reset::clone_offsets), Tables, rule::OFFSETS_CLONE;
    code::GET_CONSUMER_RUNNING_INFO => Slow(shared, admin::relay::running_info), Any, rule::CONSUMERS_INSPECT;
    code::CONSUME_MESSAGE_DIRECTLY => Slow(shared, admin::relay::consume_directly), Any, rule::CONSUME_DIRECTLY;
    code::INVOKE_BROKER_TO_GET_CONSUMER_STATUS => Slow(shared, admin::relay::consumer_status), Any, rule::GROUP_GET;
    code::QUERY_ASSIGNMENT => Slow(admin::assign::query), Any, rule::ASSIGNMENT;
    code::SET_MESSAGE_REQUEST_MODE => Slow(shared, admin::assign::set_mode), Master, rule::MODE_UPDATE;
    code::GET_ALL_MESSAGE_REQUEST_MODE => Quick(shared, admin::assign::all_modes), Any, rule::CLUSTER_GET;
    code::CLEAN_EXPIRED_CONSUMEQUEUE => Quick(shared, admin::maintenance::clean_expired_queues), Any, rule::CLUSTER_UPDATE;
    code::CLEAN_UNUSED_TOPIC => Slow(shared, admin::maintenance::clean_unused_topics), Master, rule::CLUSTER_UPDATE;
    code::DELETE_EXPIRED_COMMITLOG => Slow(admin::maintenance::delete_expired_log), Any, rule::CLUSTER_UPDATE;
}

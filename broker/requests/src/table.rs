//! The request table: one row for each code that a broker serves.
//!
//! **Invariant:** a row that lacks a column does not compile, and neither does a second row for a code.

/// Passes all rows to the macro `$reader`. A row is `code => handler, role, rule, class, via, [keeps], [names];`.
///
/// | column | says | its values are in |
/// |---|---|---|
/// | handler | the thread, then the field of `Features` and the function that serve the request | `Run` in `broker/src/server/table.rs` |
/// | role | which member of a group may serve it | `Needs` in `broker/src/shared/role` |
/// | rule | who may send it | `broker/src/server/rule.rs` |
/// | class | what a member that is not the master does with it | [`Class`](crate::Class) |
/// | via | where the proxy passes it | [`Via`](crate::Via) |
/// | keeps | what it can make the broker store or remember, which decides the payer and the bound | [`Kept`](crate::Kept) |
/// | names | where it has names that need a right, besides its header | [`Names`](crate::Names) |
///
/// This crate reads the last four columns. The first three name items of the broker, which binds them with a reader
/// of its own.
#[macro_export]
macro_rules! read_rows { ($reader:ident) => { $reader! {
    // Producers.
    code::SEND_MESSAGE => Send, Sender, SEND, Message, Named, [Log, Topic, Offset, LightQueue, Transaction], [Properties];
    code::SEND_MESSAGE_V2 => Send, Sender, SEND, Message, NamedIn("n", "b"), [Log, Topic, Offset, LightQueue, Transaction], [Properties];
    code::SEND_BATCH_MESSAGE => Send, Sender, SEND, Message, NamedIn("n", "b"), [Log, Topic, Offset, LightQueue, Transaction], [Properties];
    code::SEND_REPLY_MESSAGE => Reply, Master, REPLY, Message, Named, [Log], [Properties];
    code::SEND_REPLY_MESSAGE_V2 => Reply, Master, REPLY, Message, NamedIn("n", "b"), [Log], [Properties];

    // Timer messages.
    code::RECALL_MESSAGE => Parking(timers, timer::request::recall), Master, RECALL, Message, Named, [Log], [];
    code::GET_TIMER_CHECK_POINT => Slow(timers, timer::java::checkpoint), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::GET_TIMER_METRICS => Slow(timers, timer::java::counts), Any, CLUSTER_GET, Local, Nowhere, [], [];
    header::LIST_TIMERS => Slow(timers, timer::report::list), Log, WAITING_LIST, Local, Nowhere, [], [];

    // Transactions.
    code::END_TRANSACTION => Parking(transactions, transaction::end), Master, BY_RECORD, Message, Named, [Log], [Stored];
    code::RESUME_CHECK_HALF_MESSAGE => Slow(transactions, transaction::resume), Master, CLUSTER_UPDATE, Local, Nowhere, [Log], [];
    header::LIST_TRANSACTIONS => Slow(transactions, transaction::list), Any, WAITING_LIST, Local, Nowhere, [], [];

    // Membership of groups.
    code::HEART_BEAT => Slow(shared, heartbeat::heartbeat), Any, HEARTBEAT, Session, Everywhere, [Client, Group, Topic, Offset, Setting], [Body];
    code::UNREGISTER_CLIENT => Quick(shared, heartbeat::unregister), Any, UNREGISTER, Session, Everywhere, [], [];
    code::CHECK_CLIENT_CONFIG => Quick(shared, heartbeat::check_config), Any, ANY_USER, Always, Anywhere, [], [];
    code::GET_CONSUMER_LIST_BY_GROUP => Quick(shared, heartbeat::consumer_ids), Any, CONSUMERS_GET, GroupQuery, Anywhere, [], [];
    code::LOCK_BATCH_MQ => Parking(shared, queue_lock::lock_batch), Progress, LOCK, Progress, Queues, [Log, Lock], [Body];
    code::UNLOCK_BATCH_MQ => Quick(shared, queue_lock::unlock_batch), Progress, LOCK, Progress, Queues, [Log], [Body];

    // Pull consumers.
    code::PULL_MESSAGE => Poll(pulls, pull::serve), Any, PULL, Pull, Waiting("suspendTimeoutMillis"), [Read, Group, Offset, Setting, LightOffset], [];
    code::LITE_PULL_MESSAGE => Poll(pulls, pull::serve), Any, PULL, Pull, Waiting("suspendTimeoutMillis"), [Read, Group, Offset, Setting, LightOffset], [];
    code::CONSUMER_SEND_MSG_BACK => Slow(sends, send_back::send_back), Master, SEND_BACK, Message, NamedIn("bname", "originTopic"), [Log, Topic, Offset, Setting], [Stored];
    code::QUERY_CONSUMER_OFFSET => Quick(shared, offset::query), Log, OFFSET_GET, GroupQuery, Named, [], [];
    code::UPDATE_CONSUMER_OFFSET => Parking(shared, route::commit), Progress, OFFSET_COMMIT, Progress, Named, [Offset, LightOffset], [];
    code::GET_MAX_OFFSET => Quick(shared, offset::max), Log, TOPIC_GET, LogQuery, Named, [], [];
    code::GET_MIN_OFFSET => Parking(shared, offset::min), Log, TOPIC_GET, LogQuery, Named, [], [];
    code::SEARCH_OFFSET_BY_TIMESTAMP => Slow(shared, offset::search), Log, TOPIC_GET, LogQuery, Named, [], [];
    code::GET_EARLIEST_MSG_STORETIME => Slow(shared, offset::earliest), Log, TOPIC_GET, LogQuery, Nowhere, [], [];

    // Pop consumers.
    code::POP_MESSAGE => Poll(pops, pop::handler::serve_direct), Master, POP, Pop, Waiting("pollTime"), [Log, Read, InFlight, Group, Topic, Offset, LightOffset], [];
    code::NOTIFICATION => Poll(route::notification), Master, POP, Pop, Nowhere, [Read, InFlight, Client, Group, Offset, LightOffset], [];
    code::PEEK_MESSAGE => Direct(pops, pop::handler::serve_direct), Master, POP, Pop, Nowhere, [Read, InFlight, Offset, LightOffset], [];
    code::CHANGE_MESSAGE_INVISIBLETIME => Direct(route::change_invisible), Master, ACK, Message, Named, [Log, InFlight], [];
    code::ACK_MESSAGE => Ack, Master, ACK, Progress, Named, [Log], [];
    code::BATCH_ACK_MESSAGE => Quick(pops, pop::handler::batch_ack), Master, BATCH_ACK, Progress, Nowhere, [Log], [Body];
    code::POLLING_INFO => Quick(pops, pop::handler::polling_info), Any, OFFSET_GET, Local, Nowhere, [], [];
    code::POP_ROLLBACK => Quick(shared, pop::handler::rollback), Any, CLUSTER_UPDATE, Local, Nowhere, [], [];

    // Lite topics. Their acks, changes of invisible time and notifications have the codes of pop.
    code::POP_LITE_MESSAGE => Poll(lite, lite::poll::serve), Master, LITE_POP, Pop, Waiting("pollTime"), [Read, Client, LightOffset], [];
    code::LITE_SUBSCRIPTION_CTL => Slow(lite, lite::subscribe::control), Progress, LITE_SUBSCRIBE, Progress, Everywhere, [Client, LiteSubscription, LightOffset], [Body];
    code::GET_BROKER_LITE_INFO => Slow(lite, lite::inspect::broker), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::GET_PARENT_TOPIC_INFO => Slow(shared, lite::inspect::parent_topic), Any, TOPIC_READ, Local, Nowhere, [], [];
    code::GET_LITE_TOPIC_INFO => Slow(route::lite_topic), Any, LITE_TOPIC_GET, Local, Nowhere, [], [];
    code::GET_LITE_CLIENT_INFO => Slow(lite, lite::inspect::client), Any, LITE_CLIENT_GET, GroupQuery, Nowhere, [], [];
    code::GET_LITE_GROUP_INFO => Slow(shared, lite::inspect::group), Any, LITE_GROUP_GET, Local, Nowhere, [], [Response];
    code::TRIGGER_LITE_DISPATCH => Slow(lite, lite::inspect::dispatch), Progress, LITE_DISPATCH, Local, Nowhere, [LightOffset], [];

    // Controllers and other members.
    code::NOTIFY_BROKER_ROLE_CHANGED => Quick(shared.role, replication::role_changed), Any, SERVERS, Always, Nowhere, [Admin], [];
    code::EXCHANGE_BROKER_HA_INFO => Quick(shared, replication::exchange_ha), Any, SERVERS, Local, Nowhere, [], [];
    code::GET_BROKER_HA_STATUS => Quick(shared, replication::ha_status), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::GET_BROKER_EPOCH_CACHE => Quick(shared, replication::epoch_cache), Any, CLUSTER_GET, Local, Nowhere, [], [];
    header::FORWARD_FOR => Quick(shared, forward::introduce), Any, SERVERS, Always, Nowhere, [Admin], [];
    header::VOUCH => Quick(shared, replication::vouch), Any, SERVERS, Always, Nowhere, [Admin], [];
    header::REPORT_NOW => Quick(shared, replication::report_now), Any, SUPER, Always, Nowhere, [], [];
    header::FENCE_WRITES => Slow(shared, replication::fence), Any, SUPER, Local, Nowhere, [Admin], [];
    header::VACATE_LOG => Quick(retentions, retention::vacate_log), Any, SERVERS, Local, Nowhere, [], [];
    header::FETCH_LOG_RANGE => Slow(shared, integrity::fetch_range), Any, SERVERS, Local, Nowhere, [], [];
    peer::QUEUE_ENDS => Slow(shared, admin::queue_ends::list), Any, SERVERS, Local, Nowhere, [], [];
    peer::LIGHT_PAGE => Slow(shared, replication::light_page), Any, SERVERS, Local, Nowhere, [], [];
    peer::SYNC_MIGRATION => Slow(shared, migrate::follow::sync), Any, SERVERS, Local, Nowhere, [Admin], [];

    // Users and policies.
    code::AUTH_CREATE_USER => Slow(users, users::requests::create), Users, MANAGE_USERS, Progress, Nowhere, [Admin], [];
    code::AUTH_UPDATE_USER => Slow(users, users::requests::update), Users, MANAGE_USERS, Progress, Nowhere, [Admin], [];
    code::AUTH_DELETE_USER => Slow(users, users::requests::delete), Users, MANAGE_USERS, Progress, Nowhere, [Admin], [];
    code::AUTH_GET_USER => Quick(shared, users::requests::get), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::AUTH_LIST_USER => Slow(shared, users::requests::list), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::AUTH_CREATE_ACL => Slow(users, users::acl::put), Users, MANAGE_USERS, Progress, Nowhere, [Admin], [];
    code::AUTH_UPDATE_ACL => Slow(users, users::acl::put), Users, MANAGE_USERS, Progress, Nowhere, [Admin], [];
    code::AUTH_DELETE_ACL => Slow(users, users::acl::delete), Users, MANAGE_USERS, Progress, Nowhere, [Admin], [];
    code::AUTH_GET_ACL => Slow(shared.access, users::acl::get), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::AUTH_LIST_ACL => Slow(shared.access, users::acl::list), Any, CLUSTER_GET, Local, Nowhere, [], [];
    header::AUTHENTICATE => Quick(shared, users::requests::authenticate), Any, SERVERS, Local, Nowhere, [], [];
    peer::GET_USER_TABLE => Slow(shared, users::requests::table), Any, SERVERS, Local, Nowhere, [], [];

    // Quotas.
    header::SET_QUOTAS => Slow(shared, quota::requests::set), Master, CLUSTER_UPDATE, Local, Nowhere, [Admin], [];
    header::LIST_QUOTAS => Slow(shared, quota::requests::list), Any, ANY_USER, Local, Nowhere, [], [Response];
    header::GET_QUOTA_USAGE => Slow(quotas, quota::requests::usage), Any, ANY_USER, Local, Nowhere, [], [Response];
    peer::GET_DELETION_TABLE => Slow(deletions, kv::deletions::table), Any, SERVERS, Local, Nowhere, [], [];
    peer::GET_KV_BACKUP => Slow(kv_backup, kv::backup::table), Any, SERVERS, Local, Nowhere, [], [];
    peer::GET_QUOTA_TABLE => Slow(shared.access, quota::requests::table), Any, SERVERS, Local, Nowhere, [], [];
    peer::SHARE_QUOTA_READS => Slow(shared.access, quota::sharing::exchange), Any, SERVERS, Local, Nowhere, [Admin], [];

    // The archive. The handlers check the role themselves, because a sealed master refuses `Master` and `Progress`.
    header::GET_ARCHIVE_STATUS => Slow(archive, archive::requests::status), Any, CLUSTER_GET, Local, Nowhere, [], [];
    header::FLUSH_ARCHIVE => Slow(archive, archive::requests::flush), Any, CLUSTER_UPDATE, Local, Nowhere, [Admin], [];
    header::PUT_ARCHIVE_MANIFEST => Slow(archive, archive::requests::put_manifest), Any, SUPER, Local, Nowhere, [Admin], [];
    header::SEAL_ARCHIVE => Slow(archive, archive::requests::seal), Any, SUPER, Local, Nowhere, [Admin], [];
    header::UNSEAL_ARCHIVE => Slow(archive, archive::requests::unseal), Any, SUPER, Local, Nowhere, [Admin], [];

    // A migration. A master that still follows refuses `Master`, so the handlers check the role themselves.
    header::GET_MIGRATION_STATUS => Slow(cut_overs, migrate::cutover::requests::status), Any, CLUSTER_GET, Local, Nowhere, [], [];
    header::CUT_OVER => Slow(cut_overs, migrate::cutover::requests::cut_over), Any, SUPER, Local, Nowhere, [Admin], [];
    header::ABORT_CUT_OVER => Slow(cut_overs, migrate::cutover::requests::abort), Any, SUPER, Local, Nowhere, [Admin], [];

    // Administration.
    header::VERIFY_LOG => Quick(integrity, integrity::verify), Any, CLUSTER_UPDATE, Local, Nowhere, [Admin], [];
    header::LIST_SAVED_TAILS => Slow(shared, integrity::list_tails), Any, CLUSTER_GET, Local, Nowhere, [], [];
    header::READ_SAVED_TAIL => Slow(shared.store, integrity::read_tail), Any, SUPER, Local, Nowhere, [], [];
    header::DELETE_SAVED_TAIL => Slow(integrity, integrity::delete_tail), Any, CLUSTER_UPDATE, Local, Nowhere, [], [];
    code::UPDATE_AND_CREATE_TOPIC => Slow(admin::topic::create), Master, TOPIC_PUT, Progress, Nowhere, [Topic, Offset], [];
    code::UPDATE_AND_CREATE_TOPIC_LIST => Slow(admin::topic::create_list), Master, TOPICS_PUT, Progress, Nowhere, [Topic, Offset], [Body];
    code::DELETE_TOPIC_IN_BROKER => Slow(admin::deletion::of_topic), Tables, TOPIC_DELETE, Progress, Nowhere, [Log], [];
    code::DELETE_TOPIC_IN_BROKER_LIST => Slow(shared, admin::topic::delete_list), Tables, TOPICS_DELETE, Progress, Nowhere, [Log], [Body];
    code::GET_TOPIC_CONFIG => Quick(shared, admin::topic_view::one), Any, TOPIC_GET, Local, Nowhere, [], [];
    code::GET_ALL_TOPIC_CONFIG => Slow(shared.tables, admin::topic_view::all), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::GET_SYSTEM_TOPIC_LIST_FROM_BROKER => Slow(shared, admin::topic_view::system_list), Any, CLUSTER_GET, Local, Nowhere, [], [];
    header::GET_ORDER => Slow(orders, order::requests::status), Any, TOPIC_READ, Local, Nowhere, [], [];
    header::CHANGE_ORDER => Slow(orders, order::requests::change), Master, TOPIC_PUT, Local, Nowhere, [Log], [];
    header::SYNC_ORDER => Slow(orders, order::requests::sync), Any, SERVERS, Local, Nowhere, [Admin], [];
    header::GET_HOLDINGS => Slow(admin::holdings::list), Any, HOLDINGS_LIST, Local, Nowhere, [], [Response];
    header::GET_RETENTION => Slow(admin::retention::report), Any, WAITING_LIST, Local, Nowhere, [], [];
    header::PREVIEW_RETENTION => Slow(shared, admin::retention::preview), Any, WAITING_LIST, Local, Nowhere, [], [];
    code::GET_TOPIC_STATS_INFO => Slow(shared, admin::topic_view::stats), Any, TOPIC_GET, Local, Nowhere, [], [];
    code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => Slow(shared, admin::group::create), Master, GROUP_PUT, Progress, Nowhere, [Group], [Body];
    code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => Slow(shared, admin::group::create_list), Master, GROUPS_PUT, Progress, Nowhere, [Group], [Body];
    code::GET_SUBSCRIPTIONGROUP_CONFIG => Quick(shared, admin::group::one), Any, GROUP_GET, Local, Nowhere, [], [];
    code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG => Slow(shared.tables, admin::group::all), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::DELETE_SUBSCRIPTIONGROUP => Slow(admin::deletion::of_group), Tables, GROUP_DELETE, Progress, Nowhere, [Log], [];
    code::DELETE_SUBSCRIPTION_GROUP_LIST => Slow(shared, admin::group::delete_list), Tables, GROUPS_DELETE, Progress, Nowhere, [Log], [Body];
    code::UPDATE_AND_GET_GROUP_FORBIDDEN => Slow(shared, admin::group::forbid), Master, GROUP_UPDATE, Progress, Nowhere, [Setting], [];
    code::UPDATE_BROKER_CONFIG => Slow(shared, admin::config::update), Any, CLUSTER_UPDATE, Local, Nowhere, [Admin], [];
    code::GET_BROKER_CONFIG => Quick(shared, admin::config::show), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::UPDATE_COLD_DATA_FLOW_CTR_CONFIG => Slow(shared, admin::cold::set_thresholds), Any, CLUSTER_UPDATE, Local, Nowhere, [Admin], [];
    code::REMOVE_COLD_DATA_FLOW_CTR_CONFIG => Slow(shared, admin::cold::remove_threshold), Any, CLUSTER_UPDATE, Local, Nowhere, [Admin], [];
    code::GET_COLD_DATA_FLOW_CTR_INFO => Slow(shared, admin::cold::info), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::SET_COMMITLOG_READ_MODE => Slow(shared, admin::cold::set_read_ahead), Any, CLUSTER_UPDATE, Local, Nowhere, [Admin], [];
    code::GET_BROKER_RUNTIME_INFO => Slow(admin::runtime::info), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::VIEW_BROKER_STATS_DATA => Quick(shared, admin::runtime::view_stats), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::GET_CONSUMER_CONNECTION_LIST => Quick(shared, admin::sessions::consumers), Any, CONSUMERS_INSPECT, Local, Anywhere, [], [];
    code::GET_PRODUCER_CONNECTION_LIST => Quick(shared, admin::sessions::producers), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::GET_ALL_PRODUCER_INFO => Quick(shared.sessions, admin::sessions::all_producers), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::QUERY_MESSAGE => Slow(shared, admin::query::by_key), Any, KEY_QUERY, Local, Nowhere, [], [];
    code::VIEW_MESSAGE_BY_ID => Slow(shared, admin::query::by_offset), Any, BY_RECORD, Local, Nowhere, [], [Stored];
    code::QUERY_CONSUME_QUEUE => Slow(shared, admin::query::queue_entries), Any, TOPIC_READ, Local, Nowhere, [], [];
    code::GET_CONSUME_STATS => Slow(admin::progress::of_group), Any, CONSUMERS_INSPECT, Local, Nowhere, [], [Response];
    header::GET_DELIVERY => Slow(admin::delivery::of_message), Any, DELIVERY_GET, Local, Nowhere, [], [];
    header::GET_GROUP_FACTS => Slow(admin::stuck::facts), Any, CONSUMERS_INSPECT, Local, Nowhere, [], [];
    header::REPORT_DENIALS => Slow(shared, admin::stuck::note_denials), Any, SERVERS, Local, Nowhere, [Admin], [];
    header::GET_GROUP_HISTORY => Slow(shared, admin::history::of_group), Any, CONSUMERS_INSPECT, Local, Nowhere, [], [];
    header::MARK_RESENT => Slow(shared, admin::history::mark_resent), Tables, CONSUME_DIRECTLY, Local, Nowhere, [Log], [];
    header::MARK_DISMISSED => Slow(shared, admin::history::mark_dismissed), Tables, CONSUME_DIRECTLY, Local, Nowhere, [Log], [];
    code::GET_BROKER_CONSUME_STATS => Slow(admin::progress::of_all_groups), Any, CLUSTER_GET, Local, Nowhere, [], [];
    header::GET_SUMMARY => Slow(admin::summary::of_visible), Any, ANY_USER, Local, Nowhere, [], [Response];
    header::GET_VISIBLE_NAMES => Slow(shared, admin::activity::visible_names), Any, ANY_USER, Local, Nowhere, [], [Response];
    code::QUERY_CONSUME_TIME_SPAN => Slow(admin::progress::time_span), Any, GROUP_GET, Local, Nowhere, [], [Response];
    code::QUERY_CORRECTION_OFFSET => Slow(shared, admin::progress::corrections), Any, TOPIC_READ, Local, Nowhere, [], [];
    code::GET_ALL_CONSUMER_OFFSET => Slow(shared, admin::progress::all_offsets), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::GET_ALL_DELAY_OFFSET => Quick(admin::progress::delay_offsets), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::QUERY_TOPIC_CONSUME_BY_WHO => Quick(shared, admin::who::groups_of_topic), Any, TOPIC_READ, Local, Nowhere, [], [];
    code::QUERY_TOPICS_BY_CONSUMER => Quick(shared, admin::who::topics_of_group), Any, GROUP_GET, Local, Nowhere, [], [];
    code::QUERY_SUBSCRIPTION_BY_CONSUMER => Quick(shared, admin::who::subscription), Any, GROUP_GET, Local, Nowhere, [], [];
    code::INVOKE_BROKER_TO_RESET_OFFSET => Slow(admin::reset::reset), Tables, GROUP_UPDATE, Local, Nowhere, [Offset, LightOffset], [];
    code::CLONE_GROUP_OFFSET => Slow(admin::reset::clone_offsets), Tables, OFFSETS_CLONE, Local, Nowhere, [Group, Offset, LightOffset], [Stored];
    code::GET_CONSUMER_RUNNING_INFO => Slow(shared, admin::relay::running_info), Any, CONSUMERS_INSPECT, Local, Nowhere, [], [];
    code::CONSUME_MESSAGE_DIRECTLY => Slow(shared, admin::relay::consume_directly), Any, CONSUME_DIRECTLY, Local, Nowhere, [], [Stored];
    code::INVOKE_BROKER_TO_GET_CONSUMER_STATUS => Slow(shared, admin::relay::consumer_status), Any, GROUP_GET, Local, Nowhere, [], [];
    code::QUERY_ASSIGNMENT => Slow(admin::assign::query), Any, ASSIGNMENT, GroupQuery, Anywhere, [], [Body];
    code::SET_MESSAGE_REQUEST_MODE => Slow(shared, admin::assign::set_mode), Master, MODE_UPDATE, Progress, Nowhere, [Group, Setting], [Body];
    code::GET_ALL_MESSAGE_REQUEST_MODE => Quick(shared.tables, admin::assign::all_modes), Any, CLUSTER_GET, Local, Nowhere, [], [];
    code::CLEAN_EXPIRED_CONSUMEQUEUE => Quick(shared, admin::maintenance::clean_expired_queues), Any, CLUSTER_UPDATE, Local, Nowhere, [], [];
    code::CLEAN_UNUSED_TOPIC => Slow(shared, admin::maintenance::clean_unused_topics), Master, CLUSTER_UPDATE, Progress, Nowhere, [], [];
    code::DELETE_EXPIRED_COMMITLOG => Slow(admin::maintenance::delete_expired_log), Any, CLUSTER_UPDATE, Local, Nowhere, [], [];
} } }

//! Every request code against no user, users who lack one right, and a user with exactly the rights it needs.

use std::collections::BTreeSet;

use rmq_protocol::{
    header,
    remoting::{Command, request_code as code},
};
use rmq_requests::peer::{
    GET_DELETION_TABLE, GET_KV_BACKUP, GET_QUOTA_TABLE, GET_USER_TABLE, LIGHT_PAGE, QUEUE_ENDS,
    SHARE_QUOTA_READS, SYNC_MIGRATION,
};

use super::{Secured, anonymous};
use crate::{server::row, tests::refused};

/// Codes, the least grants that they need, and their names: a JSON body or header fields.
struct Case(&'static [i32], &'static [&'static str], &'static str);

const CONSUME: &[&str] = &["Topic:T=Sub", "Group:G=Sub"];

#[rustfmt::skip]
const CASES: &[Case] = &[
    Case(&[code::SEND_MESSAGE, code::RECALL_MESSAGE], &["Topic:T=Pub"], "topic=T"),
    Case(&[code::SEND_MESSAGE_V2, code::SEND_BATCH_MESSAGE], &["Topic:T=Pub"], "b=T"),
    Case(&[code::SEND_REPLY_MESSAGE, code::SEND_REPLY_MESSAGE_V2], &["Topic:c_REPLY_TOPIC=Pub"], "topic=T b=T"),
    // The first two depend on a stored message; see `names`.
    Case(&[code::END_TRANSACTION, code::VIEW_MESSAGE_BY_ID, code::CHECK_CLIENT_CONFIG, header::GET_VISIBLE_NAMES], &[], ""),
    Case(&[header::GET_SUMMARY], &[], "topics=true groups=true facts=true"),
    Case(&[header::LIST_QUOTAS, header::GET_QUOTA_USAGE], &[], ""),
    Case(&[header::SET_QUOTAS], &["Cluster:c=Update"], ""),
    Case(&[code::HEART_BEAT], CONSUME,
        r#"{"clientID":"c","consumerDataSet":[{"groupName":"G","subscriptionDataSet":[{"topic":"T"},{"topic":"%RETRY%G"}]}]}"#),
    Case(&[code::LOCK_BATCH_MQ, code::UNLOCK_BATCH_MQ], CONSUME, r#"{"consumerGroup":"G","mqSet":[{"topic":"T"}]}"#),
    Case(&[code::QUERY_ASSIGNMENT], CONSUME, r#"{"consumerGroup":"G","topic":"T"}"#),
    Case(&[code::BATCH_ACK_MESSAGE], CONSUME,
        r#"{"brokerName":"b","acks":[{"c":"G","t":"T","r":"0","so":0,"q":0,"rq":0,"pt":1,"it":1,"b":"AQ=="}]}"#),
    Case(&[code::PULL_MESSAGE, code::LITE_PULL_MESSAGE, code::QUERY_CONSUMER_OFFSET, code::UPDATE_CONSUMER_OFFSET,
        code::POP_MESSAGE, code::NOTIFICATION, code::PEEK_MESSAGE, code::CHANGE_MESSAGE_INVISIBLETIME, code::ACK_MESSAGE,
        code::POLLING_INFO, header::GET_DELIVERY], CONSUME, "consumerGroup=G topic=T"),
    Case(&[code::POP_LITE_MESSAGE], CONSUME, "consumerGroup=G topic=T"),
    Case(&[code::LITE_SUBSCRIPTION_CTL], CONSUME, r#"{"subscriptionSet":[{"clientId":"c","group":"G","topic":"T"}]}"#),
    Case(&[code::GET_PARENT_TOPIC_INFO], &["Topic:T=Get"], "topic=T"),
    Case(&[code::GET_LITE_TOPIC_INFO], &["Topic:T=Get"], "parentTopic=T"),
    Case(&[code::GET_LITE_CLIENT_INFO], &["Topic:T=Get", "Group:G=Get"], "parentTopic=T group=G"),
    Case(&[code::GET_LITE_GROUP_INFO], &["Group:G=Get"], "group=G"),
    Case(&[code::TRIGGER_LITE_DISPATCH], &["Group:G=Update"], "group=G"),
    Case(&[code::GET_BROKER_LITE_INFO], &["Cluster:c=Get"], ""),
    Case(&[code::UNREGISTER_CLIENT, code::GET_CONSUMER_LIST_BY_GROUP], &["Group:G=Sub"], "consumerGroup=G"),
    Case(&[code::CONSUMER_SEND_MSG_BACK], &["Group:G=Sub"], "group=G"),
    Case(&[code::GET_MAX_OFFSET, code::GET_MIN_OFFSET, code::SEARCH_OFFSET_BY_TIMESTAMP, code::GET_EARLIEST_MSG_STORETIME,
        code::GET_TOPIC_CONFIG, code::GET_TOPIC_STATS_INFO, code::QUERY_MESSAGE, code::QUERY_CONSUME_QUEUE,
        code::QUERY_CORRECTION_OFFSET, code::QUERY_TOPIC_CONSUME_BY_WHO, header::LIST_TIMERS, header::LIST_TRANSACTIONS],
        &["Topic:T=Get"], "topic=T"),
    Case(&[header::GET_ORDER], &["Topic:T=Get"], "topic=T"),
    Case(&[header::CHANGE_ORDER], &["Topic:T=Update"], "topic=T"),
    Case(&[header::GET_HOLDINGS], &["Topic:T=Get"], "topic=T"),
    Case(&[header::GET_HOLDINGS], &["Group:G=Get"], "group=G"),
    Case(&[header::GET_HOLDINGS], &["Cluster:c=Get"], ""),
    Case(&[header::GET_RETENTION, header::PREVIEW_RETENTION], &["Topic:T=Get"], "topic=T"),
    Case(&[header::GET_RETENTION, header::PREVIEW_RETENTION], &["Cluster:c=Get"], ""),
    Case(&[code::GET_CONSUMER_CONNECTION_LIST, code::GET_CONSUME_STATS, code::GET_CONSUMER_RUNNING_INFO, header::GET_GROUP_HISTORY, header::GET_GROUP_FACTS],
        &["Group:G=Get"], "consumerGroup=G"),
    Case(&[code::GET_SUBSCRIPTIONGROUP_CONFIG, code::QUERY_CONSUME_TIME_SPAN, code::QUERY_TOPICS_BY_CONSUMER,
        code::QUERY_SUBSCRIPTION_BY_CONSUMER, code::INVOKE_BROKER_TO_GET_CONSUMER_STATUS], &["Group:G=Get"], "group=G"),
    Case(&[code::CONSUME_MESSAGE_DIRECTLY, header::MARK_RESENT, header::MARK_DISMISSED], &["Group:G=Update"], "consumerGroup=G"),
    Case(&[code::UPDATE_AND_GET_GROUP_FORBIDDEN, code::INVOKE_BROKER_TO_RESET_OFFSET],
        &["Group:G=Update", "Topic:T=Update"], "group=G topic=T"),
    Case(&[code::CLONE_GROUP_OFFSET], &["Group:G=Get", "Group:H=Update", "Topic:T=Sub"], "srcGroup=G destGroup=H topic=T"),
    Case(&[code::SET_MESSAGE_REQUEST_MODE], &["Group:G=Update"], r#"{"consumerGroup":"G","topic":"T"}"#),
    Case(&[code::UPDATE_AND_CREATE_TOPIC], &["Topic:A=Create"], "topic=A"),
    Case(&[code::UPDATE_AND_CREATE_TOPIC_LIST], &["Topic:A=Create", "Topic:T=Update"],
        r#"{"topicConfigList":[{"topicName":"A"},{"topicName":"T"}]}"#),
    Case(&[code::DELETE_TOPIC_IN_BROKER], &["Topic:A=Delete"], "topic=A"),
    Case(&[code::DELETE_TOPIC_IN_BROKER_LIST], &["Topic:A=Delete", "Topic:B=Delete"], r#"{"topicList":["A","B"]}"#),
    Case(&[code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP], &["Group:A=Create"], r#"{"groupName":"A"}"#),
    Case(&[code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST], &["Group:B=Create", "Group:G=Update"],
        r#"{"groupConfigList":[{"groupName":"B"},{"groupName":"G"}]}"#),
    Case(&[code::DELETE_SUBSCRIPTIONGROUP], &["Group:A=Delete"], "groupName=A"),
    Case(&[code::DELETE_SUBSCRIPTION_GROUP_LIST], &["Group:A=Delete", "Group:B=Delete"], r#"{"groupNameList":["A","B"]}"#),
    Case(&[code::GET_TIMER_CHECK_POINT, code::GET_TIMER_METRICS, code::GET_BROKER_HA_STATUS, code::GET_BROKER_EPOCH_CACHE,
        header::LIST_SAVED_TAILS, code::GET_ALL_TOPIC_CONFIG, code::GET_SYSTEM_TOPIC_LIST_FROM_BROKER,
        code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, code::GET_BROKER_CONFIG, code::GET_BROKER_RUNTIME_INFO,
        code::GET_COLD_DATA_FLOW_CTR_INFO,
        code::VIEW_BROKER_STATS_DATA, code::GET_PRODUCER_CONNECTION_LIST, code::GET_ALL_PRODUCER_INFO,
        code::GET_BROKER_CONSUME_STATS, code::GET_ALL_CONSUMER_OFFSET, code::GET_ALL_DELAY_OFFSET,
        code::GET_ALL_MESSAGE_REQUEST_MODE, header::LIST_TIMERS, header::LIST_TRANSACTIONS,
        code::AUTH_GET_USER, code::AUTH_LIST_USER, code::AUTH_GET_ACL, code::AUTH_LIST_ACL, header::GET_ARCHIVE_STATUS,
        header::GET_MIGRATION_STATUS],
        &["Cluster:c=Get"], ""),
    Case(&[code::RESUME_CHECK_HALF_MESSAGE, code::POP_ROLLBACK, header::VERIFY_LOG, header::DELETE_SAVED_TAIL,
        code::UPDATE_COLD_DATA_FLOW_CTR_CONFIG, code::REMOVE_COLD_DATA_FLOW_CTR_CONFIG, code::SET_COMMITLOG_READ_MODE,
        code::UPDATE_BROKER_CONFIG, code::CLEAN_EXPIRED_CONSUMEQUEUE, code::CLEAN_UNUSED_TOPIC,
        code::DELETE_EXPIRED_COMMITLOG, header::FLUSH_ARCHIVE], &["Cluster:c=Update"], ""),
];

const USER_CHANGES: &[i32] = &[
    code::AUTH_CREATE_USER,
    code::AUTH_UPDATE_USER,
    code::AUTH_DELETE_USER,
    code::AUTH_CREATE_ACL,
    code::AUTH_UPDATE_ACL,
    code::AUTH_DELETE_ACL,
];

const FOR_SUPER_USERS: &[i32] = &[
    header::READ_SAVED_TAIL,
    header::FENCE_WRITES,
    header::REPORT_NOW,
    header::PUT_ARCHIVE_MANIFEST,
    header::SEAL_ARCHIVE,
    header::UNSEAL_ARCHIVE,
    header::CUT_OVER,
    header::ABORT_CUT_OVER,
];

const FOR_SERVERS: &[i32] = &[
    code::NOTIFY_BROKER_ROLE_CHANGED,
    code::EXCHANGE_BROKER_HA_INFO,
    header::FORWARD_FOR,
    header::VOUCH,
    header::REPORT_DENIALS,
    header::SYNC_ORDER,
    header::FETCH_LOG_RANGE,
    header::VACATE_LOG,
    QUEUE_ENDS,
    LIGHT_PAGE,
    SYNC_MIGRATION,
    header::AUTHENTICATE,
    GET_USER_TABLE,
    GET_QUOTA_TABLE,
    GET_DELETION_TABLE,
    GET_KV_BACKUP,
    SHARE_QUOTA_READS,
];

fn request(code: i32, names: &'static str) -> Command {
    if names.starts_with('{') {
        return Command::request(code).with_body(names);
    }
    let fields = names.split(' ').filter_map(|field| field.split_once('='));
    fields.fold(Command::request(code), |command, (name, value)| {
        command.with_ext(name, value)
    })
}

#[test]
fn the_matrix_has_every_request_that_the_broker_serves() {
    let lists = CASES
        .iter()
        .map(|case| case.0)
        .chain([USER_CHANGES, FOR_SUPER_USERS, FOR_SERVERS]);
    let listed: BTreeSet<i32> = lists.flatten().copied().collect();
    let served: BTreeSet<i32> = (0..300_000).filter(|code| row(*code).is_some()).collect();
    assert_eq!(&listed ^ &served, BTreeSet::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_is_admitted_with_its_rights_and_denied_if_one_is_missing() {
    let (broker, stranger) = (Secured::start("").await, anonymous());
    for &Case(codes, grants, names) in CASES {
        for missing in grants {
            let rest: Vec<_> = grants
                .iter()
                .copied()
                .filter(|grant| grant != missing)
                .collect();
            let user = broker.user("app", &rest).await;
            for &code in codes {
                let response = broker.call_as(&user, request(code, names)).await;
                assert_eq!(response.code, 16, "{code} without {missing}: {response:?}");
                refused(&response, 16, missing.split_once('=').unwrap().0);
            }
        }
        let user = broker.user("app", grants).await;
        for &code in codes {
            refused(
                &broker.call_as(&stranger, request(code, names)).await,
                16,
                "not signed",
            );
            let response = broker.call_as(&user, request(code, names)).await;
            assert_ne!(response.code, 16, "{code}: {response:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_policy_opens_the_requests_of_super_users_and_servers() {
    let broker = Secured::start("").await;
    let ranks = [
        anonymous(),
        broker.user("app", &["*=All"]).await,
        broker.client(),
        broker.peer(),
    ];
    for (codes, least) in [(USER_CHANGES, 2), (FOR_SUPER_USERS, 2), (FOR_SERVERS, 3)] {
        for &code in codes {
            for (rank, client) in ranks.iter().enumerate() {
                let response = broker.call_as(client, Command::request(code)).await;
                assert_eq!(
                    response.code == 16,
                    rank < least,
                    "{code} from {rank}: {response:?}"
                );
            }
        }
    }
    // The request of ACL 1.0 that returned all secrets.
    refused(&broker.ask(54).await, 3, "not supported");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn required_peers_without_authentication_leave_clients_and_tools_open() {
    let lines = "authenticationEnabled=false\nauthorizationEnabled=false\npeerTlsMode=require";
    let (broker, stranger) = (Secured::start(lines).await, anonymous());
    for &Case(codes, _, names) in CASES.iter().chain(&[Case(FOR_SUPER_USERS, &[], "")]) {
        for &code in codes {
            let response = broker.call_as(&stranger, request(code, names)).await;
            assert_ne!(response.code, 16, "{code}: {response:?}");
        }
    }
    for &code in FOR_SERVERS.iter().chain(USER_CHANGES) {
        let response = broker.call_as(&stranger, Command::request(code)).await;
        assert_eq!(response.code, 16, "{code}: {response:?}");
    }
}

#[test]
fn the_rows_that_declare_names_in_the_body_are_those_whose_rights_are_tried_with_one() {
    for &Case(codes, _, names) in CASES {
        for &code in codes {
            let is_declared = rmq_requests::names(code).contains(&rmq_requests::Names::Body);
            assert_eq!(is_declared, names.starts_with('{'), "{code}");
        }
    }
}

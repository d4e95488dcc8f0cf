//! One user repeats every request of the table with new and long names, against a broker process with 256 MiB.

use std::{collections::BTreeSet, process};

use futures::future::join_all;
use rmq_auth::Credentials;
use rmq_net::{Client, ClientSecurity};
use rmq_protocol::{
    body::{Quota, QuotaEntry, QuotaKind, QuotaList},
    header::{GET_HOLDINGS, SET_QUOTAS},
    remoting::{Command, request_code as code},
};
use rmq_requests::{Kept, NAMES, Names, index, keeps};
use serde_json::{Value, json};

use crate::program::{Running, get, write};

const MEMORY_KIB: u64 = 256 * 1024;
const PASSWORD: &str = "correct-horse";
const REFUSAL: &str = "the user greedy has reached its share (userSharePercent) of s";
/// Requests that are under way together.
const WINDOW: usize = 8;
/// The fields without a name that any request needs.
const FIELDS: &str = "c=TBW102 d=4 e=0 f=0 g=1 h=0 defaultTopic=TBW102 defaultTopicQueueNums=4 queueId=0 \
    bornTimestamp=1 flag=0 sysFlag=5 queueOffset=0 maxMsgNums=1 maxMsgNum=1 commitOffset=0 suspendTimeoutMillis=0 \
    subVersion=0 invisibleTime=600000 pollTime=0 initMode=0 order=false offset=0 delayLevel=-1 timestamp=0 \
    isForce=true readQueueNums=1 writeQueueNums=1 perm=6 topicFilterType=SINGLE_TAG readable=false srcGroup=G \
    offline=true maxNum=1 beginTimestamp=0 endTimestamp=1 index=0 count=1";

/// The names in a request.
#[derive(Clone)]
struct Subject {
    topic: String,
    group: String,
    /// A client id, a key, a filter, and the beginning of a lite topic.
    other: String,
}

impl Subject {
    fn new(topic: &str, group: &str, other: &str) -> Self {
        let [topic, group, other] = [topic, group, other].map(str::to_owned);
        Self {
            topic,
            group,
            other,
        }
    }

    /// Each mixture of existing and new names that takes another way through a handler.
    fn all(number: usize) -> [Self; 7] {
        let name = |length: usize| format!("{number:x<length$}");
        let (light, id) = (format!("%LMQ%{}", name(200)), name(1000));
        [
            Self::new(&name(127), "G", &id),
            Self::new("T", &name(120), &id),
            Self::new("T", &format!("idle{}", number / 100_000), &id),
            Self::new(&light, "G", &id),
            Self::new(&light, &light, &id),
            Self::new("Parent", "Lite", &id),
            Self::new(&name(4000), &name(4000), &name(4000)),
        ]
    }

    fn lite(&self) -> &str {
        &self.other[..self.other.len().min(64)]
    }

    fn body(&self, request: i32) -> Value {
        let Self {
            topic,
            group,
            other,
        } = self;
        match request {
            code::HEART_BEAT => {
                json!({"clientID": other, "producerDataSet": [{"groupName": group}],
                "consumerDataSet": [{"groupName": group, "subscriptionDataSet": [{"topic": topic, "subString": other}]}]})
            }
            code::LOCK_BATCH_MQ | code::UNLOCK_BATCH_MQ => {
                json!({"consumerGroup": group, "clientId": other,
                "mqSet": [{"topic": topic, "brokerName": "b", "queueId": 0}]})
            }
            code::QUERY_ASSIGNMENT | code::SET_MESSAGE_REQUEST_MODE => {
                json!({"consumerGroup": group, "topic": topic,
                "clientId": other, "mode": "POP", "strategyName": "AVG"})
            }
            code::BATCH_ACK_MESSAGE => json!({"brokerName": "b",
                "acks": [{"c": group, "t": topic, "r": "0", "so": 0, "q": 0, "rq": 0, "pt": 1, "it": 1, "b": "AQ=="}]}),
            code::LITE_SUBSCRIPTION_CTL => json!({"subscriptionSet":
                [{"clientId": other, "group": group, "topic": topic, "liteTopicSet": [self.lite()]}]}),
            code::UPDATE_AND_CREATE_TOPIC_LIST => {
                json!({"topicConfigList": [{"topicName": topic}]})
            }
            code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => json!({"groupName": group}),
            code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => {
                json!({"groupConfigList": [{"groupName": group}]})
            }
            code::DELETE_TOPIC_IN_BROKER_LIST => json!({"topicList": [topic]}),
            code::DELETE_SUBSCRIPTION_GROUP_LIST => json!({"groupNameList": [group]}),
            _ => {
                assert!(
                    !rmq_requests::names(request).contains(&Names::Body),
                    "give request {request} a body"
                );
                json!({})
            }
        }
    }

    /// A request with every field that any handler reads. `changes` take the place of those.
    fn request(&self, request: i32, changes: &[(&'static str, &str)]) -> Command {
        let mut command = Command::request(request).with_body(self.body(request).to_string());
        let names = [
            ("b topic parentTopic", &self.topic),
            (
                "a producerGroup consumerGroup group groupName destGroup",
                &self.group,
            ),
            ("clientId clientID key subscription", &self.other),
        ];
        let names = names
            .into_iter()
            .flat_map(|(fields, name)| fields.split(' ').map(move |it| (it, name.as_str())));
        let fixed = FIELDS.split(' ').filter_map(|it| it.split_once('='));
        for (field, value) in fixed {
            command.ext.set(field, value);
        }
        // A ban would keep this group's pops from reaching the limit.
        if self.group == "Lite" {
            command.ext.set("readable", "true");
        }
        for (field, value) in names.chain(changes.iter().copied()) {
            command.ext.set(field, value.to_owned());
        }
        command
    }
}

struct User(Client, String);

impl User {
    fn login(name: &str, address: &str) -> Self {
        let credentials = Some(Credentials::new(name, PASSWORD));
        Self(
            Client::secured(ClientSecurity {
                tls: None,
                credentials,
            }),
            address.to_owned(),
        )
    }

    async fn call(&self, request: Command) -> Command {
        let code = request.code;
        let response = self.0.call(&self.1, request, rmq_testing::limit()).await;
        response.unwrap_or_else(|error| panic!("the broker does not respond to {code}: {error}"))
    }

    async fn ok(&self, request: Command) {
        let (code, response) = (request.code, self.call(request).await);
        assert_eq!(response.code, 0, "{code}: {:?}", response.remark);
    }

    async fn is_refused(&self, requests: impl IntoIterator<Item = Command>) -> bool {
        let responses = join_all(requests.into_iter().map(|it| self.call(it))).await;
        responses
            .iter()
            .any(|it| it.remark.as_deref().is_some_and(|it| it.contains(REFUSAL)))
    }

    /// Says whether the limit was reached within `most` requests.
    async fn flood(&self, most: usize, request: impl Fn(usize) -> Command) -> bool {
        for first in (0..most).step_by(WINDOW) {
            if self.is_refused((first..first + WINDOW).map(&request)).await {
                return true;
            }
        }
        false
    }

    /// Repeats every request of the table, and returns the rows that met the limit.
    async fn walk(&self, round: usize) -> BTreeSet<&'static str> {
        let mut refused = BTreeSet::new();
        // The charged ones come first, because the user's locks are credited after a minute.
        let (charged, others): (Vec<_>, Vec<_>) = rows().partition(|it| is_charged(it.0));
        for (request, row) in [charged, others].concat() {
            for repetition in 0..3 {
                let subjects = Subject::all(round * 100_000 + row * 100 + repetition);
                // What the other rows use must stay. Listing what `T` holds takes seconds, and is done once below.
                let subjects =
                    &subjects[if NAMES[row].starts_with("DELETE") || request == GET_HOLDINGS {
                        4..5
                    } else {
                        0..7
                    }];
                if self
                    .is_refused(subjects.iter().map(|it| it.request(request, &[])))
                    .await
                {
                    refused.insert(NAMES[row]);
                }
            }
        }
        refused
    }
}

fn is_charged(request: i32) -> bool {
    keeps(request).iter().any(|it| Kept::CHARGED.contains(it))
}

fn rows() -> impl Iterator<Item = (i32, usize)> {
    (0..300_000).filter_map(|request| Some((request, index(request)?)))
}

/// The kernel refuses this broker more than 256 MiB, and no key says so.
fn start(folder: &std::path::Path) -> Running {
    let keys = write(folder, "keys", "the first key, which is long enough");
    let root = json!({"username": "root", "password": PASSWORD});
    let config = format!(
        "brokerName=b\nbrokerIP1=127.0.0.1\nmappedFileSizeCommitLog=4194304\nmappedFileSizeConsumeQueue=20000\n\
         maxHashSlotNum=1000\nmaxIndexNum=4000\nserverSelectorThreads=1\nauthenticationEnabled=true\n\
         authorizationEnabled=true\nauthKeyFile={keys}\ninitAuthenticationUser={root}\n"
    );
    write(folder, "broker.conf", &config);
    let script = format!(
        "ulimit -d {MEMORY_KIB} && exec \"$0\" broker -c broker.conf --data data --listen 127.0.0.1:0 \
         --http 127.0.0.1:0 --ready-line"
    );
    let mut shell = process::Command::new("sh");
    shell.args(["-c", &script, env!("CARGO_BIN_EXE_rocketmq")]);
    Running::start_by(shell.current_dir(folder))
}

async fn prepare(root: &User) {
    let with = |request, body: Value| Command::request(request).with_body(body.to_string());
    for name in ["greedy", "modest"] {
        root.ok(
            with(code::AUTH_CREATE_USER, json!({"password": PASSWORD})).with_ext("username", name)
        )
        .await;
        let entries = ["Topic:*", "Group:*"]
            .map(|it| json!({"resource": it, "actions": ["All"], "decision": "Allow"}));
        let subject = format!("User:{name}");
        let acl = json!({"subject": subject, "policies": [{"entries": entries}]});
        root.ok(with(code::AUTH_CREATE_ACL, acl).with_ext("subject", subject))
            .await;
    }
    let limits = json!({"topics": 1000, "consumerGroups": 1000, "connections": 10, "sendMessagesPerSecond": 100_000});
    let quota: Quota = serde_json::from_value(limits).unwrap();
    let quotas = vec![QuotaEntry {
        kind: QuotaKind::DefaultUser,
        name: String::new(),
        quota,
    }];
    root.ok(Command::request(SET_QUOTAS).with_body(QuotaList { quotas }.to_json()))
        .await;
    let parent = json!({"topicName": "Parent", "attributes": {"message.type": "LITE"}});
    root.ok(with(
        code::UPDATE_AND_CREATE_TOPIC_LIST,
        json!({"topicConfigList": [parent]}),
    ))
    .await;
    let groups = json!({"groupConfigList": [{"groupName": "G"}, {"groupName": "idle1"}, {"groupName": "idle2"},
        {"groupName": "Lite", "attributes": {"lite.bind.topic": "Parent"}}]});
    root.ok(with(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, groups))
        .await;
    root.ok(Subject::new("T", "G", "").request(code::SEND_MESSAGE_V2, &[]))
        .await;
}

/// Takes the user's whole share, with the requests that leave the most behind.
async fn fill(user: &User) {
    let own = Subject::new("T", "G", "c");
    let dispatch = |number| {
        let names: Vec<_> = (0..100)
            .map(|it| format!("%LMQ%{it}-{number:y<240}"))
            .collect();
        let properties = format!("INNER_MULTI_DISPATCH\u{1}{}", names.join(","));
        own.request(code::SEND_MESSAGE_V2, &[("i", &properties)])
    };
    assert!(!user.flood(560, dispatch).await, "56,000 light queues fit");
    let commit = |number| {
        let name = format!("%LMQ%{number:z<250}");
        let request = Command::request(code::UPDATE_CONSUMER_OFFSET)
            .with_ext("queueId", "0")
            .with_ext("commitOffset", "0");
        request
            .with_ext("topic", name.clone())
            .with_ext("consumerGroup", name)
    };
    assert!(user.flood(40_000, commit).await, "offsets have no bound");
    let beat = |number| {
        let subscription = json!({"topic": format!("t{number}"), "subString": "x".repeat(200_000)});
        let group = json!({"groupName": "G", "subscriptionDataSet": [subscription]});
        let body = json!({"clientID": format!("c{number}"), "consumerDataSet": [group]});
        Command::request(code::HEART_BEAT).with_body(body.to_string())
    };
    user.flood(WINDOW, beat).await;
    let lock = |number| {
        let queue = |it| json!({"topic": format!("%LMQ%{it}-{number:y<240}"), "brokerName": "b", "queueId": 0});
        let queues: Vec<_> = (0..100).map(queue).collect();
        let body = json!({"consumerGroup": "G", "clientId": "x".repeat(1000), "mqSet": queues});
        Command::request(code::LOCK_BATCH_MQ).with_body(body.to_string())
    };
    assert!(user.flood(400, lock).await, "locks have no bound");
}

#[tokio::test]
async fn a_user_who_repeats_every_request_with_new_names_is_refused_by_name_and_harms_nobody() {
    let folder = tempfile::tempdir().unwrap();
    let mut broker = start(folder.path());
    let ready = broker.json();
    broker.stop_listening();
    let [root, greedy, modest] =
        ["root", "greedy", "modest"].map(|it| User::login(it, ready["address"].as_str().unwrap()));
    prepare(&root).await;
    assert_eq!(rows().count(), NAMES.len());
    assert_eq!(greedy.walk(1).await, BTreeSet::new());

    fill(&greedy).await;
    // These polls wait until the end, and the topic takes what is credited meanwhile.
    let filter = "x".repeat(30_000);
    let waits = [
        ("sysFlag", "6"),
        ("suspendTimeoutMillis", "300000"),
        ("subscription", &filter),
    ];
    let poll = Subject::new("%LMQ%empty", "G", "").request(code::PULL_MESSAGE, &waits);
    let polls = (0..60).map(|_| Box::pin(greedy.is_refused([poll.clone()])));
    let (is_refused, _, _waiting) = futures::future::select_all(polls).await;
    assert!(is_refused);
    let wide = [("readQueueNums", "8192")];
    root.ok(Subject::new("Wide", "", "").request(code::UPDATE_AND_CREATE_TOPIC, &wide))
        .await;

    let refused = greedy.walk(2).await;
    // These two only add to what a pop or a subscription was admitted for.
    let followers = [
        code::CHANGE_MESSAGE_INVISIBLETIME,
        code::TRIGGER_LITE_DISPATCH,
    ];
    let charged = rows().filter(|it| is_charged(it.0) && !followers.contains(&it.0));
    assert_eq!(
        &refused ^ &charged.map(|it| NAMES[it.1]).collect(),
        BTreeSet::new()
    );

    let held = greedy
        .call(Command::request(GET_HOLDINGS).with_ext("topic", "T"))
        .await;
    assert!(String::from_utf8_lossy(&held.body).contains("too many to read"));

    let own = Subject::new("Own", "Own", "*");
    for request in [
        code::SEND_MESSAGE_V2,
        code::HEART_BEAT,
        code::LOCK_BATCH_MQ,
        code::PULL_MESSAGE,
        code::POP_MESSAGE,
    ] {
        modest.ok(own.request(request, &[])).await;
    }
    modest
        .ok(Subject::new("Second", "", "").request(code::UPDATE_AND_CREATE_TOPIC, &[]))
        .await;
    modest
        .ok(Subject::new("Parent", "Lite", "own").request(code::LITE_SUBSCRIPTION_CTL, &[]))
        .await;
    modest
        .ok(Subject::new("%LMQ%own", "Own", "").request(code::UPDATE_CONSUMER_OFFSET, &[]))
        .await;
    greedy
        .ok(Subject::new("T", "G", "").request(code::SEND_MESSAGE_V2, &[]))
        .await;

    let (_, page) = get(ready["health"].as_str().unwrap(), "/metrics").unwrap();
    let mut refusals = page
        .lines()
        .filter(|it| it.starts_with("rocketmq_state_refused_total") && !it.ends_with(" 0"));
    assert!(refusals.clone().count() > 5 && refusals.all(|it| it.contains("greedy")));
    let status = std::fs::read_to_string(format!("/proc/{}/status", broker.child.id())).unwrap();
    let mut words = status.split_whitespace().skip_while(|it| *it != "VmHWM:");
    let peak: u64 = words.nth(1).unwrap().parse().unwrap();
    eprintln!("the broker's memory peaked at {peak} KiB");
    assert!(peak < MEMORY_KIB);
}

//! Quotas and previews of retention, against masters that store what they are sent.

use std::sync::{Arc, Mutex};

use crate::common::{Answering, Cluster, client, error, listen, nobody, ok, topic};
use rmq_admin::{BrokerRef, QuotaChange, Quotas, Scope, TopicChange, TopicSettings};
use rmq_net::{IoThreads, Listener, Request};
use rmq_protocol::{
    body::{Quota, QuotaEntry, QuotaKind, QuotaLimit, QuotaList},
    header::{LIST_QUOTAS, SET_QUOTAS},
    remoting::{Command, response_code},
};

#[derive(Default)]
struct Master(Mutex<Quotas>);

impl Answering for Master {
    fn answer(&self, request: &Request<'_>) -> Command {
        let mut table = self.0.lock().unwrap();
        match request.header.code {
            LIST_QUOTAS => {
                let entries = table.clone().into_iter();
                let entries = entries.map(|((kind, name), quota)| QuotaEntry { kind, name, quota });
                let quotas = entries.collect();
                ok().with_body(QuotaList { quotas }.to_json())
            }
            SET_QUOTAS => {
                let entries = QuotaList::from_json(request.body).unwrap().quotas;
                table.extend(entries.into_iter().map(|it| ((it.kind, it.name), it.quota)));
                table.retain(|_, quota| !quota.is_empty());
                ok()
            }
            _ => error(response_code::REQUEST_CODE_NOT_SUPPORTED, "fake"),
        }
    }
}

fn master(io: &IoThreads) -> (String, Listener) {
    let listener = listen(io, &Arc::new(Master::default()), &Arc::default());
    (listener.local_addr().to_string(), listener)
}

fn at(addresses: &[&str]) -> Scope {
    let broker = |addr: &&str| BrokerRef::Addr((*addr).to_owned());
    Scope::Brokers(addresses.iter().map(broker).collect())
}

fn change(name: &str, limit: QuotaLimit, value: u64) -> QuotaChange {
    QuotaChange {
        kind: QuotaKind::User,
        name: name.to_owned(),
        limits: vec![(limit, Some(value))],
    }
}

#[tokio::test]
async fn a_quota_change_keeps_other_limits_and_a_list_shows_differences_and_silent_groups() {
    let io = IoThreads::start(1, "fake-io").unwrap();
    let ((a, _first), (b, _second), away) = (master(&io), master(&io), nobody());
    let (admin, both) = (client(&[nobody()]), at(&[&a, &b]));
    let topics = change("app", QuotaLimit::Topics, 3);
    admin.change_quota(&topics, &both).await.unwrap();
    let listed = admin.quotas(&both).await.unwrap().listed();
    assert_eq!((listed.len(), listed[0].differs), (1, false));

    let connections = change("app", QuotaLimit::Connections, 9);
    admin.change_quota(&connections, &at(&[&a])).await.unwrap();
    let answers = admin.quotas(&at(&[&a, &b, &away])).await.unwrap();
    let listed = answers.listed();
    assert_eq!(answers.gaps()[0].broker, away);
    assert_eq!(listed[0].entry.quota.values().count(), 2);
    assert!(listed[0].differs && listed[1].differs);
    assert_eq!(listed[1].brokers, [b]);

    let delete = QuotaChange::replace(QuotaKind::User, "app", Quota::default());
    admin.change_quota(&delete, &both).await.unwrap();
    assert_eq!(admin.quotas(&both).await.unwrap().listed(), []);
}

#[tokio::test]
async fn a_copy_of_quotas_adds_the_missing_ones_and_changes_none() {
    let io = IoThreads::start(1, "fake-io").unwrap();
    let ((a, _first), (b, _second)) = (master(&io), master(&io));
    let admin = client(&[nobody()]);
    for (addr, name, value) in [(&a, "x", 1), (&a, "y", 2), (&b, "y", 7)] {
        let change = change(name, QuotaLimit::Topics, value);
        admin.change_quota(&change, &at(&[addr])).await.unwrap();
    }
    assert_eq!(admin.copy_quotas(&a, &b).await.unwrap(), 1);
    let copied = admin.quotas_at(&b).await.unwrap();
    let values: Vec<_> = copied.values().map(|quota| quota.topics).collect();
    assert_eq!(values, [Some(1), Some(7)]);
}

#[tokio::test]
async fn a_java_broker_has_no_quotas_to_copy_and_takes_only_its_own_retention_without_a_preview() {
    let cluster = Cluster::start(&["a"]);
    let (admin, addr) = (cluster.client(), &cluster.members[0].addr);
    assert_eq!(admin.copy_quotas(addr, &nobody()).await.unwrap(), 0);
    let (name, settings) = (topic("T"), TopicSettings::default());
    let scope = at(&[addr]);
    admin.create_topic(&name, &settings, &scope).await.unwrap();
    let javas = TopicChange {
        set: [("reserve.time".to_owned(), "1".to_owned())].into(),
        ..TopicChange::default()
    };
    let preview = admin.preview_topic_change_at(addr, &name, &javas).await;
    assert_eq!(preview.unwrap(), None);
    let ours = TopicChange::default().with_retention("1h".parse().ok());
    let preview = admin.preview_topic_change_at(addr, &name, &ours).await;
    assert!(preview.unwrap_err().is_unsupported());
}

//! Clients of the proxy as brokers see them, and what brokers ask them.

use crate::common::{Client, Stage, call, call_of, consumer, named, record};
use rmq_protocol::body::{
    ConsumeMessageDirectlyResult, ConsumeResult, ConsumeType, ConsumerRunningInfo,
};
use rmq_protocol::remoting::{Command as Remoting, request_code as req};
use rmq_proxy::proto::v2::settings::PubSub;
use rmq_proxy::proto::v2::telemetry_command::Command;
use rmq_proxy::proto::v2::{self, ClientType, Code, Settings, TelemetryCommand};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

/// A client that told its settings and answers commands.
pub(crate) struct Member {
    sender: mpsc::Sender<TelemetryCommand>,
    commands: Streaming<TelemetryCommand>,
}

impl Member {
    pub(crate) async fn join(client: &mut Client, id: &str, settings: Settings) -> Self {
        let (sender, receiver) = mpsc::channel(8);
        let told = TelemetryCommand {
            status: None,
            command: Some(Command::Settings(settings)),
        };
        sender.send(told).await.unwrap();
        let stream = call_of(id, ReceiverStream::new(receiver));
        let mut commands = client.telemetry(stream).await.unwrap().into_inner();
        assert!(commands.message().await.unwrap().is_some());
        Self { sender, commands }
    }

    async fn command(&mut self) -> Command {
        let told = self.commands.message().await.unwrap().unwrap();
        assert_eq!(told.status.unwrap().code(), Code::Ok);
        told.command.unwrap()
    }

    async fn answer(&self, code: Code, command: Command) {
        let status = v2::Status {
            code: code.into(),
            message: "said".into(),
        };
        let answer = TelemetryCommand {
            status: Some(status),
            command: Some(command),
        };
        self.sender.send(answer).await.unwrap();
    }
}

fn producer(topics: &[&str]) -> Settings {
    Settings {
        client_type: Some(ClientType::Producer.into()),
        pub_sub: Some(PubSub::Publishing(v2::Publishing {
            topics: topics.iter().filter_map(|topic| named(topic)).collect(),
            ..v2::Publishing::default()
        })),
        ..Settings::default()
    }
}

#[tokio::test]
async fn every_master_of_a_clients_topics_knows_it_until_it_ends() {
    let mut stage = Stage::with(&[("a", "h:1"), ("b", "h:2")], |_| {}).await;
    let _consumer = Member::join(&mut stage.client, "c1", consumer()).await;
    stage.fake.until(|state| state.beats.len() == 2).await;
    let _producer = Member::join(&mut stage.client, "c2", producer(&["t", "fifo"])).await;
    stage.fake.until(|state| state.beats.len() == 4).await;
    {
        let state = stage.fake.state();
        let places: Vec<_> = state
            .beats
            .iter()
            .map(|(line, addr, _)| (*line, &**addr))
            .collect();
        assert_eq!(places, [(0, "h:1"), (0, "h:2"), (1, "h:1"), (1, "h:2")]);
        let (_, _, beat) = &state.beats[0];
        let group = &beat.consumer_data_set[0];
        assert_eq!((&*beat.client_id, &*group.group_name), ("c1", "g"));
        assert_eq!(group.consume_type, ConsumeType::ConsumePassively);
        let groups = state.beats[2].2.producer_data_set.iter();
        assert_eq!(
            groups.map(|it| &*it.group_name).collect::<Vec<_>>(),
            ["t", "fifo"]
        );
    }
    let end = call_of("c2", v2::NotifyClientTerminationRequest { group: None });
    stage.client.notify_client_termination(end).await.unwrap();
    stage.fake.until(|state| state.ended_lines == [1]).await;
}

#[tokio::test]
async fn brokers_know_a_producer_only_while_it_has_a_stream_for_transaction_checks() {
    let mut stage = Stage::new().await;
    let member = Member::join(&mut stage.client, "c", producer(&["t"])).await;
    stage.fake.until(|state| state.beats.len() == 1).await;
    drop(member);
    stage.fake.until(|state| state.ended_lines == [0]).await;
    let _again = Member::join(&mut stage.client, "c", producer(&["t"])).await;
    stage.fake.until(|state| state.beats.len() == 2).await;
    assert_eq!(stage.fake.state().beats[1].0, 1);
}

#[tokio::test]
async fn a_client_that_falls_silent_is_no_member_any_more_though_its_stream_is_open() {
    let mut stage = Stage::new().await;
    let mut member = Member::join(&mut stage.client, "c", consumer()).await;
    stage.fake.until(|state| state.beats.len() == 1).await;
    stage.clock.advance(120_001);
    stage.fake.until(|state| state.ended_lines == [0]).await;
    assert!(member.commands.message().await.unwrap().is_none());
    let _again = Member::join(&mut stage.client, "c", consumer()).await;
    stage.fake.until(|state| state.beats.len() == 2).await;
}

#[tokio::test]
async fn clients_beyond_the_bound_are_served_and_not_shown() {
    let mut stage = Stage::with(&[("a", "h:1")], |options| {
        options.limits.registered_max = 1;
    })
    .await;
    let _first = Member::join(&mut stage.client, "c1", consumer()).await;
    stage.fake.until(|state| state.beats.len() == 1).await;
    let _second = Member::join(&mut stage.client, "c2", consumer()).await;
    let beat = call_of(
        "c2",
        v2::HeartbeatRequest {
            group: named("g"),
            client_type: ClientType::PushConsumer.into(),
        },
    );
    let answer = stage.client.heartbeat(beat).await.unwrap().into_inner();
    assert_eq!(answer.status.unwrap().code(), Code::Ok);
    assert_eq!(stage.fake.state().beats.len(), 1);
}

#[tokio::test]
async fn a_tool_sees_what_a_consumer_runs_and_its_stacks() {
    let mut stage = Stage::new().await;
    let mut member = Member::join(&mut stage.client, "c", consumer()).await;
    stage.fake.until(|state| state.beats.len() == 1).await;
    let question = Remoting::request(req::GET_CONSUMER_RUNNING_INFO);
    let plain = stage.fake.ask(0, question.clone()).await.unwrap();
    let info = ConsumerRunningInfo::from_json(&plain.body).unwrap();
    assert_eq!(info.subscription_set[0].topic, "t");
    assert_eq!(info.jstack, None);
    let answered = async {
        let Command::PrintThreadStackTraceCommand(asked) = member.command().await else {
            panic!("another command");
        };
        let trace = v2::ThreadStackTrace {
            nonce: asked.nonce,
            thread_stack_trace: Some("main at work".into()),
        };
        member
            .answer(Code::Ok, Command::ThreadStackTrace(trace))
            .await;
    };
    let question = question.with_ext("jstackEnable", "true");
    let (answer, ()) = tokio::join!(stage.fake.ask(0, question), answered);
    let info = ConsumerRunningInfo::from_json(&answer.unwrap().body).unwrap();
    assert_eq!(info.jstack.as_deref(), Some("main at work"));
}

#[tokio::test]
async fn a_message_that_a_tool_hands_over_is_consumed_by_the_client() {
    let mut stage = Stage::new().await;
    let mut member = Member::join(&mut stage.client, "c", consumer()).await;
    stage.fake.until(|state| state.beats.len() == 1).await;
    for (code, wanted) in [
        (Code::Ok, ConsumeResult::Success),
        (Code::FailedToConsumeMessage, ConsumeResult::Later),
    ] {
        let question = Remoting::request(req::CONSUME_MESSAGE_DIRECTLY).with_body(record(
            7,
            "UNIQ_KEY\u{1}id\u{2}",
            b"hello",
        ));
        let answered = async {
            let Command::VerifyMessageCommand(asked) = member.command().await else {
                panic!("another command");
            };
            assert_eq!(&asked.message.unwrap().body[..], b"hello");
            let result = v2::VerifyMessageResult { nonce: asked.nonce };
            member
                .answer(code, Command::VerifyMessageResult(result))
                .await;
        };
        let (answer, ()) = tokio::join!(stage.fake.ask(0, question), answered);
        let result = ConsumeMessageDirectlyResult::from_json(&answer.unwrap().body).unwrap();
        assert_eq!(result.consume_result, Some(wanted));
    }
    let nonsense = Remoting::request(req::CONSUME_MESSAGE_DIRECTLY).with_body("no record");
    assert_eq!(stage.fake.ask(0, nonsense).await.unwrap().code, 1);
}

#[tokio::test]
async fn a_message_for_a_consumer_without_a_stream_is_refused_as_not_delivered() {
    let mut stage = Stage::new().await;
    let Member {
        sender,
        mut commands,
    } = Member::join(&mut stage.client, "c", consumer()).await;
    stage.fake.until(|state| state.beats.len() == 1).await;
    drop(sender);
    while let Ok(Some(_)) = commands.message().await {}
    let question =
        Remoting::request(req::CONSUME_MESSAGE_DIRECTLY).with_body(record(7, "", b"hello"));
    let response = stage.fake.ask(0, question).await.unwrap();
    assert_eq!(
        response.code,
        rmq_protocol::remoting::response_code::CONSUMER_NOT_ONLINE
    );
}

#[tokio::test]
async fn a_producer_is_asked_about_its_transaction_and_ends_it() {
    let mut stage = Stage::new().await;
    let mut member = Member::join(&mut stage.client, "c", producer(&["t"])).await;
    stage.fake.until(|state| state.beats.len() == 1).await;
    let question = Remoting::oneway(req::CHECK_TRANSACTION_STATE)
        .with_ext("tranStateTableOffset", "3")
        .with_ext("commitLogOffset", "1007")
        .with_ext("msgId", "id")
        .with_ext("transactionId", "tx")
        .with_ext("bname", "a")
        .with_body(record(7, "UNIQ_KEY\u{1}id\u{2}", b"half"));
    assert!(stage.fake.ask(0, question).await.is_none());
    let Command::RecoverOrphanedTransactionCommand(asked) = member.command().await else {
        panic!("another command");
    };
    assert_eq!(asked.transaction_id, "id@a@3@1007");
    assert_eq!(&asked.message.unwrap().body[..], b"half");
    let end = call(v2::EndTransactionRequest {
        topic: named("t"),
        message_id: "id".into(),
        transaction_id: asked.transaction_id,
        resolution: v2::TransactionResolution::Commit.into(),
        source: v2::TransactionSource::SourceServerCheck.into(),
        trace_context: String::new(),
    });
    let answer = stage
        .client
        .end_transaction(end)
        .await
        .unwrap()
        .into_inner();
    assert_eq!(answer.status.unwrap().code(), Code::Ok);
    assert_eq!(stage.fake.state().ended, [8]);
}

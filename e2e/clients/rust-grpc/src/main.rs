//! The official Rust client of gRPC against a gateway. Each outcome is one line, as `go test -json`
//! writes it. An argument runs only the tests whose name holds it.

use std::collections::BTreeSet;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::{MessageBuilder, MessageView};
use rocketmq::model::transaction::{Transaction as _, TransactionResolution};
use rocketmq::{Producer, SimpleConsumer};
use serde_json::json;

type Failure = Box<dyn std::error::Error + Send + Sync>;
type Outcome = Result<(), Failure>;

/// Long enough for a busy computer: nothing waits for it unless something is broken.
const LIMIT: Duration = Duration::from_secs(90);

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

fn unique(what: &str) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let nanos = now.unwrap_or_default().as_nanos() % 1_000_000_000_000;
    format!("e2e-rust-{what}-{nanos}")
}

fn made(kind: &str, more: &[&str]) -> Result<String, Failure> {
    let name = unique(kind);
    let status = Command::new(variable("ROCKETMQ_BIN"))
        .args(["admin", kind, "create", &name])
        .args(more)
        .output()?;
    if !status.status.success() {
        return Err(String::from_utf8_lossy(&status.stderr).into());
    }
    Ok(name)
}

fn client() -> ClientOption {
    let mut option = ClientOption::default();
    option.set_access_url(variable("GRPC_ADDR"));
    option.set_enable_tls(false);
    option.set_timeout(Duration::from_secs(10));
    option.set_long_polling_timeout(Duration::from_secs(6));
    option
}

async fn producer(topic: &str) -> Result<Producer, Failure> {
    let mut option = ProducerOption::default();
    option.set_topics(vec![topic]);
    let mut producer = Producer::new(option, client())?;
    producer.start().await?;
    Ok(producer)
}

/// A consumer whose group has begun: what is sent from now on is received.
async fn consumer(topic: &str, filter: &FilterExpression) -> Result<SimpleConsumer, Failure> {
    let mut option = SimpleConsumerOption::default();
    option.set_consumer_group(made("group", &[])?);
    option.set_topics(vec![topic]);
    let mut consumer = SimpleConsumer::new(option, client())?;
    consumer.start().await?;
    assert!(consumer.receive(topic, filter).await?.is_empty());
    Ok(consumer)
}

async fn received(
    consumer: &SimpleConsumer,
    topic: &str,
    filter: &FilterExpression,
    count: usize,
) -> Result<Vec<MessageView>, Failure> {
    let began = Instant::now();
    let mut got = Vec::new();
    while got.len() < count {
        if began.elapsed() > LIMIT {
            return Err(format!("{} of {count} messages came", got.len()).into());
        }
        for message in consumer.receive(topic, filter).await? {
            consumer.ack(&message).await?;
            got.push(message);
        }
    }
    Ok(got)
}

async fn a_message_comes_back_with_its_parts() -> Outcome {
    tokio::try_join!(
        only_red_comes_back(FilterExpression::new(FilterType::Tag, "red")),
        only_red_comes_back(FilterExpression::new(FilterType::Sql, "TAGS = 'red'")),
    )?;
    Ok(())
}

async fn only_red_comes_back(filter: FilterExpression) -> Outcome {
    let topic = made("topic", &["-q", "4", "-a", "message.type=NORMAL"])?;
    let consumer = consumer(&topic, &filter).await?;
    let producer = producer(&topic).await?;
    for tag in ["blue", "red"] {
        let message = MessageBuilder::builder()
            .set_topic(&topic)
            .set_tag(tag)
            .set_keys(vec!["k1"])
            .set_body(tag.as_bytes().to_vec())
            .build()?;
        producer.send(message).await?;
    }
    let got = received(&consumer, &topic, &filter, 1).await?;
    assert_eq!(got[0].body(), b"red");
    assert_eq!(
        (got[0].tag(), got[0].keys()),
        (Some("red"), &["k1".to_owned()][..])
    );
    producer.shutdown().await?;
    Ok(consumer.shutdown().await?)
}

async fn every_ordered_message_arrives() -> Outcome {
    let topic = made("topic", &["-q", "4", "-a", "message.type=FIFO"])?;
    let filter = FilterExpression::new(FilterType::Tag, "*");
    let consumer = consumer(&topic, &filter).await?;
    let producer = producer(&topic).await?;
    let sent: BTreeSet<String> = (0..30).map(|at| format!("m{at}")).collect();
    for body in &sent {
        let body = body.as_bytes().to_vec();
        let message = MessageBuilder::fifo_message_builder(&topic, body, "group").build()?;
        producer.send(message).await?;
    }
    let got = received(&consumer, &topic, &filter, sent.len()).await?;
    let bodies = got
        .iter()
        .map(|it| String::from_utf8_lossy(it.body()).into_owned());
    assert_eq!(bodies.collect::<BTreeSet<_>>(), sent);
    producer.shutdown().await?;
    Ok(consumer.shutdown().await?)
}

async fn a_timer_is_not_early() -> Outcome {
    let topic = made("topic", &["-q", "4", "-a", "message.type=DELAY"])?;
    let filter = FilterExpression::new(FilterType::Tag, "*");
    let consumer = consumer(&topic, &filter).await?;
    let producer = producer(&topic).await?;
    let due = UNIX_EPOCH.elapsed()?.as_secs() + 3;
    let message = MessageBuilder::delay_message_builder(&topic, b"later".to_vec(), due.try_into()?);
    producer.send(message.build()?).await?;
    let got = received(&consumer, &topic, &filter, 1).await?;
    assert_eq!(got[0].body(), b"later");
    assert!(UNIX_EPOCH.elapsed()?.as_secs() >= due);
    producer.shutdown().await?;
    Ok(consumer.shutdown().await?)
}

async fn only_committed_transactions_arrive() -> Outcome {
    let topic = made("topic", &["-q", "4", "-a", "message.type=TRANSACTION"])?;
    let filter = FilterExpression::new(FilterType::Tag, "*");
    let consumer = consumer(&topic, &filter).await?;
    let mut option = ProducerOption::default();
    option.set_topics(vec![&topic]);
    let mut producer = Producer::new_transaction_producer(
        option,
        client(),
        Box::new(|_, _| TransactionResolution::COMMIT),
    )?;
    producer.start().await?;
    for body in ["dropped", "committed", "checked"] {
        let message = MessageBuilder::transaction_message_builder(&topic, body.into()).build()?;
        let transaction = producer.send_transaction_message(message).await?;
        match body {
            "dropped" => transaction.rollback().await?,
            "committed" => transaction.commit().await?,
            _ => {}
        }
    }
    let got = received(&consumer, &topic, &filter, 2).await?;
    let mut bodies: Vec<_> = got.iter().map(MessageView::body).collect();
    bodies.sort_unstable();
    assert_eq!(bodies, [&b"checked"[..], b"committed"]);
    producer.shutdown().await?;
    Ok(consumer.shutdown().await?)
}

async fn told(name: &str, test: impl Future<Output = Outcome> + Send + 'static) -> bool {
    // A test of its own task: one that panics is a failure like another.
    let reason = match tokio::spawn(async { test.await.map_err(|error| error.to_string()) }).await {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(error),
        Err(panic) => Some(panic.to_string()),
    };
    if let Some(reason) = &reason {
        println!(
            "{}",
            json!({"Action": "output", "Test": name, "Output": reason})
        );
    }
    let action = if reason.is_none() { "pass" } else { "fail" };
    println!("{}", json!({"Action": action, "Test": name}));
    reason.is_none()
}

#[tokio::main]
async fn main() -> ExitCode {
    let only = std::env::args().nth(1).unwrap_or_default();
    let mut good = true;
    for name in [
        "a message comes back with its parts",
        "every ordered message arrives",
    ] {
        if !name.contains(&only) {
            continue;
        }
        good &= if name.starts_with("a message") {
            told(name, a_message_comes_back_with_its_parts()).await
        } else {
            told(name, every_ordered_message_arrives()).await
        };
    }
    let name = "a timer is not early";
    if name.contains(&only) {
        good &= told(name, a_timer_is_not_early()).await;
    }
    let name = "only committed transactions arrive";
    if name.contains(&only) {
        good &= told(name, only_committed_transactions_arrive()).await;
    }
    if good {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

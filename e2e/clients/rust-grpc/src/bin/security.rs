//! The Rust client with credentials. `e2e/src/suite/security/probe.rs` describes the arguments and
//! the output.

use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::MessageBuilder;
use rocketmq::{Producer, SimpleConsumer};

type Outcome = Result<(), Box<dyn std::error::Error>>;

async fn send(client: ClientOption, name: &str) -> Outcome {
    let mut option = ProducerOption::default();
    option.set_topics(vec![name]);
    let mut producer = Producer::new(option, client)?;
    producer.start().await?;
    let message = MessageBuilder::builder()
        .set_topic(name)
        .set_body(b"probe".to_vec());
    producer.send(message.build()?).await?;
    Ok(())
}

async fn receive(client: ClientOption, name: &str) -> Outcome {
    let mut option = SimpleConsumerOption::default();
    option.set_consumer_group(name);
    option.set_topics(vec![name]);
    let mut consumer = SimpleConsumer::new(option, client)?;
    consumer.start().await?;
    let all = FilterExpression::new(FilterType::Tag, "*");
    let messages = consumer.receive(name, &all).await?;
    consumer.ack(messages.first().ok_or("no message")?).await?;
    Ok(())
}

fn report(name: &str, step: &str, outcome: Outcome) {
    let text = outcome.map_or_else(|error| format!("{error:?}"), |()| "ok".to_owned());
    println!("RESULT {name} {step} {}", text.replace('\n', " "));
}

#[tokio::main]
async fn main() -> Outcome {
    for attempt in std::env::args().skip(1) {
        let parts: Vec<&str> = attempt.split(',').collect();
        let [name, address, transport, user, password] = parts[..] else {
            return Err("an attempt has five fields".into());
        };
        let mut client = ClientOption::default();
        client.set_access_url(address);
        client.set_enable_tls(transport == "tls");
        if !user.is_empty() {
            client.set_access_key(user);
            client.set_secret_key(password);
        }
        report(name, "send", send(client.clone(), name).await);
        report(name, "receive", receive(client, name).await);
    }
    Ok(())
}

//! Three Kafka nodes, each a broker and a KRaft controller.
//!
//! **Invariant:** every listener requires TLS and a password. The load's client checks that for its own, and creates
//! the topic and the permissions.

use super::load::java_client;
use super::servers::{Kind, Servers, addresses};
use crate::peers::{format_kafka, kafka_class};
use rmq_e2e::access::{APPLICATION, ROOT};
use std::fs;
use std::process::Command;

/// Returns the command of the load's client.
pub(super) fn start(servers: &mut Servers) -> anyhow::Result<Command> {
    let (brokers, controllers) = (addresses()?, addresses()?);
    let [key, certificate] = ["tls.key", "tls.crt"].map(|it| fs::read(servers.file(it)));
    fs::write(servers.file("tls.pem"), [key?, certificate?].concat())?;
    let shared = shared_settings(servers, &controllers);
    for (id, (broker, controller)) in brokers.iter().zip(&controllers).enumerate() {
        let name = format!("kafka-{id}");
        let settings = format!(
            "{shared}node.id={id}\nlog.dirs={}/data\nlisteners=BROKER://{broker},CONTROLLER://{controller}\n",
            servers.file(&name)
        );
        let home = servers.home(&name, &settings)?;
        let conf = home.join("server.conf");
        format_kafka(&conf)?;
        let mut command = kafka_class(&servers.jvm_options(Kind::Broker), "kafka.Kafka")?;
        command.arg(conf);
        servers.launch(Kind::Broker, &home, command)?;
    }
    servers.await_ports(&brokers)?;
    java_client(servers, "kafka", &brokers.join(","))
}

fn shared_settings(servers: &Servers, controllers: &[String]) -> String {
    let voters = controllers.iter().enumerate();
    let voters: Vec<_> = voters.map(|(id, it)| format!("{id}@{it}")).collect();
    let (root, secret) = (ROOT.user, ROOT.password);
    let users = format!(
        r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="{root}" password="{secret}" user_{root}="{secret}" user_{}="{}";"#,
        APPLICATION.user, APPLICATION.password
    );
    // The cleaner's default buffer of 128 MiB alone would not fit into a container's heap.
    format!(
        "process.roles=broker,controller
controller.quorum.voters={}
controller.listener.names=CONTROLLER
inter.broker.listener.name=BROKER
listener.security.protocol.map=BROKER:SASL_SSL,CONTROLLER:SASL_SSL
ssl.keystore.type=PEM
ssl.keystore.location={}
ssl.truststore.type=PEM
ssl.truststore.location={}
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=PLAIN
listener.name.broker.plain.sasl.jaas.config={users}
listener.name.controller.plain.sasl.jaas.config={users}
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:{root}
auto.create.topics.enable=false
group.initial.rebalance.delay.ms=0
log.cleaner.dedupe.buffer.size=8388608
",
        voters.join(","),
        servers.file("tls.pem"),
        servers.file("ca.crt"),
    )
}

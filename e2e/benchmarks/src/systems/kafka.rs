//! Three Kafka nodes, each a broker and a KRaft controller.
//!
//! **Invariant:** every listener requires TLS and a password. The load's client checks that for its own, and creates
//! the topic and the permissions.

use super::Endpoints;
use super::servers::{MEMBERS, STEADY_JVM, Servers, addresses};
use rmq_e2e::access::{APPLICATION, ROOT};
use rmq_e2e::cluster::project_root;
use rmq_e2e::java::{AS_A_SERVER, SHORT_LIVED};
use rmq_e2e::maven;
use rmq_e2e::process::output;
use std::fs;
use std::process::Command;

pub(super) fn start(servers: &mut Servers) -> anyhow::Result<Endpoints> {
    let brokers = addresses(MEMBERS)?;
    let controllers = addresses(MEMBERS)?;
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
        let mut format = class(SHORT_LIVED, "kafka.tools.StorageTool")?;
        output(
            format
                .args(["format", "-t", "ComparedWithRocketMQ0A", "-c"])
                .arg(&conf),
        )?;
        let mut command = class(&[AS_A_SERVER, STEADY_JVM].concat(), "kafka.Kafka")?;
        command.arg(conf);
        servers.launch(&name, broker, command)?;
    }
    servers.await_ports(&brokers)?;
    Ok(Endpoints {
        bootstrap: brokers.join(","),
        ..Endpoints::default()
    })
}

fn class(jvm_options: &[&str], main: &str) -> anyhow::Result<Command> {
    let classpath = maven::classpath(&project_root().join("e2e/peers/kafka"), &[])?;
    let mut command = Command::new("java");
    command
        .args(jvm_options)
        .arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")
        .args(["-cp", &classpath, main]);
    Ok(command)
}

fn shared_settings(servers: &Servers, controllers: &[String]) -> String {
    let voters = controllers.iter().enumerate();
    let voters: Vec<_> = voters.map(|(id, it)| format!("{id}@{it}")).collect();
    let root = ROOT.user;
    let secret = ROOT.password;
    let users = format!(
        r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="{root}" password="{secret}" user_{root}="{secret}" user_{}="{}";"#,
        APPLICATION.user, APPLICATION.password
    );
    // The cleaner's default buffer would take an eighth of the heap.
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

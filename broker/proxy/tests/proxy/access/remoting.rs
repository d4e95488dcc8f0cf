//! The remoting port, whose requests the brokers check.

use rmq_auth::Credentials;
use rmq_net::{Client, ClientOptions};
use rmq_protocol::header::{AUTHENTICATE, RELAYED_FOR};
use rmq_protocol::remoting::response_code::{
    NO_PERMISSION, REQUEST_CODE_NOT_SUPPORTED, SUCCESS, SYSTEM_ERROR,
};
use rmq_protocol::remoting::{Command, request_code as code};
use rmq_testing::eventually;

use super::rig::{ENFORCED, PASSWORD, Rig, SECURED, Setup, Trust, WITHIN};

fn request(code: i32, fields: &'static str) -> Command {
    let fields = fields.split(' ').filter_map(|field| field.split_once('='));
    fields.fold(Command::request(code), |request, (name, value)| {
        request.with_ext(name, value)
    })
}

fn send() -> Command {
    request(
        code::SEND_MESSAGE_V2,
        "a=p b=t c=TBW102 d=1 e=0 f=0 g=0 h=0 n=a",
    )
    .with_body("hello")
}

fn signed(mut request: Command, user: &str) -> Command {
    Credentials::new(user, PASSWORD).sign(&mut request);
    request
}

async fn call(rig: &Rig, request: Command) -> i32 {
    let addr = rig.proxy.remoting_addr().unwrap().to_string();
    let client = Client::new(ClientOptions::default());
    client.call(&addr, request, WITHIN).await.unwrap().code
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relayed_request_has_the_rights_of_its_own_signature_and_address() {
    for (trust, proxy) in [
        (Trust::Certificates, ENFORCED),
        (Trust::Certificates, ""),
        (Trust::SharedSecret, ENFORCED),
    ] {
        let rig = Rig::start(Setup {
            trust,
            proxy,
            ..SECURED
        })
        .await;
        assert_eq!(call(&rig, signed(send(), "alice")).await, SUCCESS);
        rig.brokers[0]
            .grant("bob", &["Topic:t Pub 192.0.2.1"])
            .await;
        let mut posing = send();
        rmq_auth::act_for(&mut posing.ext, "root", ([127, 0, 0, 1], 1).into());
        for denied in [
            send(),
            signed(send(), "guest"),
            signed(send(), "alice").with_ext("j", "1"),
            signed(send(), "bob").with_ext(RELAYED_FOR, "192.0.2.1:1"),
            signed(posing.clone(), "guest"),
            posing,
            request(code::HEART_BEAT, "").with_body(r#"{"clientID":"c"}"#),
            request(code::GET_CONSUMER_LIST_BY_GROUP, "consumerGroup=g"),
        ] {
            assert_eq!(
                call(&rig, denied.clone()).await,
                NO_PERMISSION,
                "{denied:?}"
            );
        }
        for code in [AUTHENTICATE, code::AUTH_CREATE_USER, code::REGISTER_BROKER] {
            assert_eq!(
                call(&rig, signed(request(code, ""), "root")).await,
                REQUEST_CODE_NOT_SUPPORTED
            );
        }
        rig.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_broker_is_reached_only_through_an_open_proxy() {
    for (proxy, expected) in [("", SUCCESS), (ENFORCED, NO_PERMISSION)] {
        let rig = Rig::start(Setup {
            broker: "",
            proxy,
            ..SECURED
        })
        .await;
        assert_eq!(call(&rig, send()).await, expected);
        rig.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_poll_ends_when_its_user_is_deleted() {
    const POP: &str = "consumerGroup=g topic=t queueId=-1 maxMsgNums=1 invisibleTime=30000 \
        pollTime=50000 bornTime=0 initMode=0 bname=a";
    let rig = Rig::start(SECURED).await;
    let broker = &rig.brokers[0];
    let group = request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, "");
    broker.done(group.with_body(r#"{"groupName":"g"}"#)).await;
    let pop = signed(request(code::POP_MESSAGE, POP), "alice");
    let revoke = async {
        eventually("the pop waits", async || {
            let polling = broker.done(request(code::POLLING_INFO, POP)).await;
            polling.ext.get("pollingNum") == Some("1")
        })
        .await;
        broker.delete("alice").await;
    };
    let (ended, ()) = tokio::join!(call(&rig, pop.clone()), revoke);
    assert_eq!(ended, SYSTEM_ERROR);
    assert_eq!(call(&rig, pop).await, NO_PERMISSION);
    rig.stop().await;
}

//! A gRPC client that can make every call of the service by name.

use futures::{StreamExt as _, stream};
use rmq_auth::Credentials;
use rmq_proxy::proto::v2::{self, Code, TelemetryCommand, telemetry_command::Command};
use tonic::{Request, Status, Streaming};

use crate::common::{Client, Received, call_of, consumer, message, named, receive, received};

pub(crate) struct Caller {
    pub(crate) client: Client,
    pub(crate) id: String,
    pub(crate) authorization: String,
    pub(crate) date: &'static str,
}

impl Caller {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            client,
            id: "anonymous".to_owned(),
            authorization: String::new(),
            date: "20260102T030405Z",
        }
    }

    pub(crate) fn signing(self, credentials: &Credentials) -> Self {
        Self {
            id: credentials.access_key().to_owned(),
            authorization: credentials.grpc_authorization(self.date),
            ..self
        }
    }

    pub(crate) fn request<T>(&self, body: T) -> Request<T> {
        let mut request = call_of(&self.id, body);
        let headers = request.metadata_mut();
        headers.insert("x-mq-date-time", self.date.parse().unwrap());
        if !self.authorization.is_empty() {
            headers.insert("authorization", self.authorization.parse().unwrap());
        }
        request
    }

    pub(crate) async fn send(&self, topic: &str) -> Code {
        self.send_all(vec![message(topic, "id")]).await
    }

    pub(crate) async fn send_all(&self, messages: Vec<v2::Message>) -> Code {
        let request = self.request(v2::SendMessageRequest { messages });
        let response = self.client.clone().send_message(request).await.unwrap();
        response.into_inner().status.unwrap().code()
    }

    pub(crate) async fn poll(&self, topic: &str) -> Received {
        let mut request = receive("g", topic);
        request.long_polling_timeout = Some(prost_types::Duration {
            seconds: 20,
            nanos: 0,
        });
        received(&mut self.client.clone(), self.request(request))
            .await
            .unwrap()
    }

    /// An open stream whose settings were accepted.
    pub(crate) async fn stream(
        &self,
        settings: v2::Settings,
    ) -> Result<Streaming<TelemetryCommand>, Status> {
        let first = TelemetryCommand {
            status: None,
            command: Some(Command::Settings(settings)),
        };
        let commands = stream::iter([first]).chain(stream::pending());
        let opened = self
            .client
            .clone()
            .telemetry(self.request(commands))
            .await?;
        let mut responses = opened.into_inner();
        responses.message().await?;
        Ok(responses)
    }

    /// Calls a method with topic `t`, group `g` and little else, so most admitted calls fail as bad requests.
    pub(crate) async fn invoke(&self, method: &str) -> Code {
        let mut client = self.client.clone();
        let (topic, group) = (named("t"), named("g"));
        macro_rules! unary {
            ($call:ident, $request:ident $(, $field:ident)*) => {{
                let request = v2::$request { $($field,)* ..Default::default() };
                let response = client.$call(self.request(request)).await;
                response.map(|it| it.into_inner().status.unwrap().code())
            }};
        }
        let outcome = match method {
            "QueryRoute" => unary!(query_route, QueryRouteRequest, topic),
            "Heartbeat" => unary!(heartbeat, HeartbeatRequest, group),
            "SendMessage" => Ok(self.send("t").await),
            "QueryAssignment" => unary!(query_assignment, QueryAssignmentRequest, topic, group),
            "AckMessage" => unary!(ack_message, AckMessageRequest, topic, group),
            "ForwardMessageToDeadLetterQueue" => unary!(
                forward_message_to_dead_letter_queue,
                ForwardMessageToDeadLetterQueueRequest,
                topic,
                group
            ),
            "ChangeInvisibleDuration" => unary!(
                change_invisible_duration,
                ChangeInvisibleDurationRequest,
                topic,
                group
            ),
            "SyncLiteSubscription" => unary!(
                sync_lite_subscription,
                SyncLiteSubscriptionRequest,
                topic,
                group
            ),
            "EndTransaction" => unary!(end_transaction, EndTransactionRequest, topic),
            "RecallMessage" => unary!(recall_message, RecallMessageRequest, topic),
            "UpdateOffset" => unary!(update_offset, UpdateOffsetRequest),
            "GetOffset" => unary!(get_offset, GetOffsetRequest),
            "QueryOffset" => unary!(query_offset, QueryOffsetRequest),
            "Telemetry" => self.stream(consumer()).await.map(|_| Code::Ok),
            "NotifyClientTermination" => Ok(self.terminate(group).await),
            "ReceiveMessage" => {
                let mut request = receive("g", "t");
                request.batch_size = 0;
                let response = received(&mut client, self.request(request)).await;
                response.map(|it| it.code())
            }
            "PullMessage" => {
                let request = self.request(v2::PullMessageRequest::default());
                client.pull_message(request).await.map(|_| Code::Ok)
            }
            _ => panic!("{method} has no test of its permissions"),
        };
        outcome.unwrap_or_else(|status| match status.code() {
            tonic::Code::Unauthenticated => Code::Unauthorized,
            tonic::Code::Unimplemented => Code::NotImplemented,
            _ => panic!("{method}: {status}"),
        })
    }

    pub(crate) async fn terminate(&self, group: Option<v2::Resource>) -> Code {
        let request = self.request(v2::NotifyClientTerminationRequest { group });
        let response = self.client.clone().notify_client_termination(request).await;
        response.unwrap().into_inner().status.unwrap().code()
    }
}

//! A gRPC client with the calls that the tests make. The product has only the server's side.

use rmq_proxy::proto::v2;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{IntoRequest, IntoStreamingRequest, Response, Status, Streaming};
use tonic_prost::ProstCodec;

const SERVICE: &str = "apache.rocketmq.v2.MessagingService";

#[derive(Clone, Debug)]
pub(crate) struct Client(Grpc<Channel>);

macro_rules! calls {
    ($($kind:ident $name:ident $method:literal ($request:ty) -> $response:ty;)*) => {$(
        pub(crate) async fn $name(
            &mut self,
            request: impl IntoRequest<$request>,
        ) -> Result<Response<$response>, Status> {
            let path = format!("/{SERVICE}/{}", $method).parse().unwrap();
            let grpc = self.ready().await?;
            grpc.$kind(request.into_request(), path, ProstCodec::default()).await
        }
    )*};
}

impl Client {
    pub(crate) fn new(channel: Channel) -> Self {
        Self(Grpc::new(channel).max_decoding_message_size(64 * 1024 * 1024))
    }

    async fn ready(&mut self) -> Result<&mut Grpc<Channel>, Status> {
        let ready = self.0.ready().await;
        ready.map_err(|error| Status::unknown(error.to_string()))?;
        Ok(&mut self.0)
    }

    pub(crate) async fn telemetry(
        &mut self,
        request: impl IntoStreamingRequest<Message = v2::TelemetryCommand>,
    ) -> Result<Response<Streaming<v2::TelemetryCommand>>, Status> {
        let path = format!("/{SERVICE}/Telemetry").parse().unwrap();
        let grpc = self.ready().await?;
        grpc.streaming(
            request.into_streaming_request(),
            path,
            ProstCodec::default(),
        )
        .await
    }

    calls! {
        unary ack_message "AckMessage"
            (v2::AckMessageRequest) -> v2::AckMessageResponse;
        unary change_invisible_duration "ChangeInvisibleDuration"
            (v2::ChangeInvisibleDurationRequest) -> v2::ChangeInvisibleDurationResponse;
        unary end_transaction "EndTransaction"
            (v2::EndTransactionRequest) -> v2::EndTransactionResponse;
        unary forward_message_to_dead_letter_queue "ForwardMessageToDeadLetterQueue"
            (v2::ForwardMessageToDeadLetterQueueRequest) -> v2::ForwardMessageToDeadLetterQueueResponse;
        unary get_offset "GetOffset"
            (v2::GetOffsetRequest) -> v2::GetOffsetResponse;
        unary heartbeat "Heartbeat"
            (v2::HeartbeatRequest) -> v2::HeartbeatResponse;
        unary notify_client_termination "NotifyClientTermination"
            (v2::NotifyClientTerminationRequest) -> v2::NotifyClientTerminationResponse;
        unary query_assignment "QueryAssignment"
            (v2::QueryAssignmentRequest) -> v2::QueryAssignmentResponse;
        unary query_route "QueryRoute"
            (v2::QueryRouteRequest) -> v2::QueryRouteResponse;
        unary send_message "SendMessage"
            (v2::SendMessageRequest) -> v2::SendMessageResponse;
        unary sync_lite_subscription "SyncLiteSubscription"
            (v2::SyncLiteSubscriptionRequest) -> v2::SyncLiteSubscriptionResponse;
        unary query_offset "QueryOffset"
            (v2::QueryOffsetRequest) -> v2::QueryOffsetResponse;
        unary recall_message "RecallMessage"
            (v2::RecallMessageRequest) -> v2::RecallMessageResponse;
        unary update_offset "UpdateOffset"
            (v2::UpdateOffsetRequest) -> v2::UpdateOffsetResponse;
        server_streaming pull_message "PullMessage"
            (v2::PullMessageRequest) -> Streaming<v2::PullMessageResponse>;
        server_streaming receive_message "ReceiveMessage"
            (v2::ReceiveMessageRequest) -> Streaming<v2::ReceiveMessageResponse>;
    }
}

package rmq.e2e.load;

import java.util.Map;
import java.util.function.Consumer;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.producer.Producer;

/** Asynchronous sends and a push consumer of RocketMQ's gRPC client, at its defaults, which include TLS. */
final class GrpcClient implements Client {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    /** With more, sends would wait in line for longer than this client's timeout of 3 s. */
    private static final int WINDOW = 256;

    private final Producer producer;

    GrpcClient(Settings settings, Consumer<byte[]> receiver) throws Exception {
        ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(settings.servers()).build();
        PROVIDER.newPushConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(GROUP)
            .setSubscriptionExpressions(Map.of(TOPIC, FilterExpression.SUB_ALL))
            .setMessageListener(message -> {
                byte[] body = new byte[message.getBody().remaining()];
                message.getBody().get(body);
                receiver.accept(body);
                return ConsumeResult.SUCCESS;
            })
            .build();
        producer = PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(TOPIC).build();
    }

    @Override
    public int window() {
        return WINDOW;
    }

    @Override
    public void send(byte[] body, Consumer<Throwable> outcome) {
        Message message = PROVIDER.newMessageBuilder().setTopic(TOPIC).setBody(body).build();
        producer.sendAsync(message).whenComplete((receipt, error) -> outcome.accept(error));
    }
}

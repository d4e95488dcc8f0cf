package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;

/** Prints the messages of the topic "orders" until Ctrl-C, over gRPC. */
public final class OrderConsumer {
    public static void main(String[] args) throws Exception {
        ClientConfiguration configuration = ClientConfiguration.newBuilder()
            .setEndpoints(System.getenv().getOrDefault("GRPC_ADDR", "127.0.0.1:8081"))
            .build();

        PushConsumer consumer = ClientServiceProvider.loadService().newPushConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup("billing-java-grpc")
            .setSubscriptionExpressions(Map.of("orders", FilterExpression.SUB_ALL))
            .setMessageListener(message -> {
                System.out.println("received " + message.getMessageId() + ": " + UTF_8.decode(message.getBody()));
                // Return FAILURE to have the message delivered again.
                return ConsumeResult.SUCCESS;
            })
            .build();

        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            try {
                consumer.close();
            } catch (IOException e) {
                System.err.println("cannot close the consumer: " + e);
            }
        }));
        System.out.println("waiting for messages");
        Thread.currentThread().join();
    }
}

package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.SendReceipt;

/** Sends three messages to the topic "orders" over gRPC. */
public final class OrderProducer {
    public static void main(String[] args) throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration configuration = ClientConfiguration.newBuilder()
            .setEndpoints(System.getenv().getOrDefault("GRPC_ADDR", "127.0.0.1:8081"))
            .build();

        try (Producer producer = provider.newProducerBuilder()
                .setClientConfiguration(configuration)
                .setTopics("orders")
                .build()) {
            for (int number = 1; number <= 3; number++) {
                String body = "order " + number + " from java-grpc";
                Message message = provider.newMessageBuilder()
                    .setTopic("orders")
                    .setTag("created")
                    .setKeys("order-" + number)
                    .setBody(body.getBytes(UTF_8))
                    .build();

                SendReceipt receipt = producer.send(message);
                System.out.println("sent " + receipt.getMessageId() + ": " + body);
            }
        }
    }
}

package example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class OrdersTest {
    @AutoClose
    final RocketMQContainer rocketmq = new RocketMQContainer();

    @BeforeEach
    void start() {
        rocketmq.start();
        rocketmq.admin("topic create orders");
    }

    @Test
    void anOrderArrivesOverRemoting() throws Exception {
        var producer = new DefaultMQProducer("checkout");
        var consumer = new DefaultLitePullConsumer("billing");
        producer.setNamesrvAddr(rocketmq.nameServer());
        consumer.setNamesrvAddr(rocketmq.nameServer());
        consumer.subscribe("orders", "*");
        try {
            producer.start();
            producer.send(new Message("orders", "order 1".getBytes(UTF_8)));
            consumer.start();
            assertEquals("order 1", new String(consumer.poll(60_000).get(0).getBody(), UTF_8));
        } finally {
            consumer.shutdown();
            producer.shutdown();
        }
    }

    @Test
    void anOrderArrivesOverGrpc() throws Exception {
        var provider = ClientServiceProvider.loadService();
        var configuration = ClientConfiguration.newBuilder().setEndpoints(rocketmq.grpcEndpoint()).build();
        try (var producer = provider.newProducerBuilder().setClientConfiguration(configuration).build();
             var consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(configuration)
                 .setConsumerGroup("billing")
                 .setSubscriptionExpressions(Map.of("orders", FilterExpression.SUB_ALL))
                 .setAwaitDuration(Duration.ofSeconds(20))
                 .build()) {
            producer.send(provider.newMessageBuilder().setTopic("orders").setBody("order 1".getBytes(UTF_8)).build());
            var message = consumer.receive(1, Duration.ofSeconds(30)).get(0);
            assertEquals("order 1", UTF_8.decode(message.getBody()).toString());
            consumer.ack(message);
        }
    }
}

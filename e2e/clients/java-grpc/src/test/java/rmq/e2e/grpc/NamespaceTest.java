package rmq.e2e.grpc;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;

import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.annotation.RocketMQMessageListener;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.apache.rocketmq.client.core.RocketMQClientTemplate;
import org.apache.rocketmq.client.core.RocketMQListener;
import org.junit.jupiter.api.Test;
import org.springframework.boot.Banner;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.annotation.Import;

/** Clients with the namespace `dev`, where only the bare topic or only the prefixed one exists. */
class NamespaceTest {
    @Test
    void a_checked_transaction_arrives_through_the_bare_topic() throws Exception {
        transact("");
    }

    @Test
    void a_checked_transaction_arrives_through_the_prefixed_topic() throws Exception {
        transact("dev%");
    }

    @Test
    void the_spring_starter_sends_to_and_listens_on_the_bare_topic() throws Exception {
        spring("");
    }

    @Test
    void the_spring_starter_sends_to_and_listens_on_the_prefixed_topic() throws Exception {
        spring("dev%");
    }

    private static String topic(String prefix, String kind) throws Exception {
        String topic = Gateway.unique("topic");
        Gateway.admin("topic", "create", prefix + topic, "-q", "1", "-a", "message.type=" + kind);
        return topic;
    }

    private static MessageView next(BlockingQueue<MessageView> queue) throws Exception {
        MessageView message = queue.poll(Gateway.LIMIT.toSeconds(), TimeUnit.SECONDS);
        assertNotNull(message, "no message arrived");
        return message;
    }

    /** The group exists only under the same prefix as its topic. */
    private static void assertGroup(String prefix, String group) throws Exception {
        var words = Arrays.stream(Gateway.admin("group", "list").split("\\s+"));
        assertEquals(List.of(prefix + group), words.filter(word -> word.endsWith(group)).toList());
    }

    private static void transact(String prefix) throws Exception {
        String topic = topic(prefix, "TRANSACTION");
        String group = Gateway.unique("group");
        var configuration = ClientConfiguration.newBuilder()
            .setEndpoints(Gateway.environment("GRPC_ADDR"))
            .setRequestTimeout(Duration.ofSeconds(30))
            .setNamespace("dev")
            .build();
        BlockingQueue<MessageView> checked = new LinkedBlockingQueue<>();
        var producers = Gateway.PROVIDER.newProducerBuilder()
            .setClientConfiguration(configuration)
            .setTopics(topic)
            .setTransactionChecker(message -> {
                checked.add(message);
                return TransactionResolution.COMMIT;
            });
        var consumers = Gateway.PROVIDER.newSimpleConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(group)
            .setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(new HashMap<>(Map.of(topic, FilterExpression.SUB_ALL)));
        try (var producer = producers.build(); var consumer = consumers.build()) {
            var message = Gateway.PROVIDER.newMessageBuilder().setTopic(topic).setBody("checked".getBytes()).build();
            producer.send(message, producer.beginTransaction());
            assertEquals(topic, next(checked).getTopic());
            assertEquals(topic, Gateway.receive(consumer, 1, Duration.ofSeconds(60), got -> true).get(0).getTopic());
        }
        assertGroup(prefix, group);
    }

    private static void spring(String prefix) throws Exception {
        String topic = topic(prefix, "NORMAL");
        String group = Gateway.unique("group");
        var application = new SpringApplicationBuilder(Application.class)
            .bannerMode(Banner.Mode.OFF)
            .registerShutdownHook(false)
            .properties(
                "rocketmq.producer.endpoints=" + Gateway.environment("GRPC_ADDR"),
                "rocketmq.producer.namespace=dev",
                "rocketmq.producer.request-timeout=30",
                "rocketmq.producer.topic=" + topic,
                "test.group=" + group);
        try (var context = application.run()) {
            context.getBean(RocketMQClientTemplate.class).syncSendNormalMessage(topic, "from Spring");
            MessageView got = next(context.getBean(Listener.class).messages);
            assertEquals(topic, got.getTopic());
            assertEquals("from Spring", Gateway.body(got));
        }
        assertGroup(prefix, group);
    }

    @EnableAutoConfiguration
    @Import(Listener.class)
    static class Application {
    }

    @RocketMQMessageListener(
        endpoints = "${rocketmq.producer.endpoints}",
        namespace = "dev",
        topic = "${rocketmq.producer.topic}",
        consumerGroup = "${test.group}",
        tag = "*",
        requestTimeout = 30)
    static class Listener implements RocketMQListener {
        final BlockingQueue<MessageView> messages = new LinkedBlockingQueue<>();

        @Override
        public ConsumeResult consume(MessageView message) {
            messages.add(message);
            return ConsumeResult.SUCCESS;
        }
    }
}

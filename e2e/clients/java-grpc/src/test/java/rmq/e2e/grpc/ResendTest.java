package rmq.e2e.grpc;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.junit.jupiter.api.Test;

/** `rocketmq admin dlq resend` for a group that pops. */
class ResendTest {
    private static final Duration INVISIBLE = Duration.ofSeconds(60);

    @Test
    void a_dead_letter_returns_to_its_group_without_entering_the_topic() throws Exception {
        try (Gateway gateway = new Gateway()) {
            String topic = Gateway.topic("NORMAL");
            String group = Gateway.group(false, 1);
            SimpleConsumer consumer = gateway.simple(group, topic, "*");
            assertTrue(consumer.receive(1, INVISIBLE).isEmpty());
            Gateway.admin("send", topic, "poison");
            for (int attempt = 0; attempt < 2; attempt++) {
                consumer.changeInvisibleDuration(Gateway.receive(consumer, 1, INVISIBLE, m -> false).get(0), Duration.ZERO);
            }
            Gateway.await("a dead letter", () -> Gateway.deadLetters(group).contains("poison"));

            Gateway.admin("dlq", "resend", group, "--all", "--topic", topic);
            MessageView again = Gateway.receive(consumer, 1, INVISIBLE, m -> true).get(0);
            assertEquals(List.of(topic, "poison", 1), List.of(again.getTopic(), Gateway.body(again), again.getDeliveryAttempt()));
            assertTrue(Gateway.admin("message", "-t", topic, "--from", "1d").contains("1 of 1 examined"));
        }
    }
}

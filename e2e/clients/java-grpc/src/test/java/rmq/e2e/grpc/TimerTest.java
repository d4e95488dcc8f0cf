package rmq.e2e.grpc;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.SendReceipt;
import org.apache.rocketmq.client.java.exception.BadRequestException;
import org.junit.jupiter.api.Test;

/** Timer messages, their recall, and priorities, through the proxy. */
class TimerTest {
    private static MessageBuilder message(String topic) {
        return Gateway.PROVIDER.newMessageBuilder().setTopic(topic).setBody(new byte[1]);
    }

    private static List<MessageView> receive(Gateway gateway, String topic, int count) throws Exception {
        var consumer = gateway.simple(Gateway.group(false, 16), topic, "*");
        return Gateway.receive(consumer, count, Duration.ofSeconds(30), message -> true);
    }

    @Test
    void a_timer_is_not_early_and_a_recalled_one_does_not_come() throws Exception {
        try (Gateway gateway = new Gateway()) {
            String topic = Gateway.topic("DELAY");
            Producer producer = gateway.producer(topic);
            long due = System.currentTimeMillis() + 10_000;
            SendReceipt recalled = producer.send(message(topic).setDeliveryTimestamp(due - 500).build());
            assertEquals(recalled.getMessageId(), producer.recallMessage(topic, recalled.getRecallHandle()).getMessageId());
            SendReceipt kept = producer.send(message(topic).setDeliveryTimestamp(due).build());
            List<MessageView> got = receive(gateway, topic, 1);
            assertTrue(System.currentTimeMillis() >= due, "delivered too early");
            assertEquals(List.of(kept.getMessageId()), got.stream().map(MessageView::getMessageId).toList());
            assertEquals(due, got.get(0).getDeliveryTimestamp().orElseThrow());
            for (String handle : List.of(kept.getRecallHandle(), "forged")) {
                assertThrows(BadRequestException.class, () -> producer.recallMessage(topic, handle));
            }
        }
    }

    @Test
    void the_highest_priority_is_received_first() throws Exception {
        try (Gateway gateway = new Gateway()) {
            String topic = Gateway.topic("PRIORITY");
            Producer producer = gateway.producer(topic);
            for (int priority : List.of(1, 3, 0, 2)) {
                producer.send(message(topic).setPriority(priority).build());
            }
            var priorities = receive(gateway, topic, 4).stream().map(message -> message.getPriority().orElseThrow());
            assertEquals(List.of(3, 2, 1, 0), priorities.toList());
        }
    }
}

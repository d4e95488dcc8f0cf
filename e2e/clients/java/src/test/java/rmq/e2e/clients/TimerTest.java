package rmq.e2e.clients;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeFalse;

import java.util.Set;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.junit.jupiter.api.Test;
import rmq.e2e.Clients;
import rmq.e2e.ClusterTest;
import rmq.e2e.Inbox;

/** Timer messages, their recall, and priorities. */
class TimerTest extends ClusterTest {
    private static final long DELAY_MILLIS = 5_000;

    @Test
    void timers_are_not_early_and_a_recalled_one_does_not_come() throws Exception {
        sendAndRecall(clients);
    }

    @Test
    void timers_and_recalls_pass_through_the_proxy() throws Exception {
        String proxy = System.getenv("GATEWAY_4X_ADDR");
        assumeFalse(proxy == null || proxy.isBlank(), "the cluster has no proxy");
        try (Clients through = new Clients(proxy)) {
            sendAndRecall(through);
        }
    }

    @Test
    void a_priority_selects_the_queue() throws Exception {
        topology.createTopic(topic, 4);
        DefaultMQProducer producer = clients.producer(unique("producer"));
        for (int priority : new int[] {2, 2, 9}) {
            Message message = message("urgent");
            message.setPriority(priority);
            assertEquals(Math.min(priority, 3), producer.send(message).getMessageQueue().getQueueId());
        }
    }

    private void sendAndRecall(Clients through) throws Exception {
        topology.createTopic(topic, 1);
        DefaultMQProducer producer = through.producer(unique("producer"));
        long due = System.currentTimeMillis() + DELAY_MILLIS;
        Message recalled = message("recalled");
        recalled.setDelayTimeMs(DELAY_MILLIS);
        SendResult result = producer.send(recalled);
        assertEquals(result.getMsgId(), producer.recallMessage(topic, result.getRecallHandle()));
        Message absolute = message("absolute");
        absolute.setDeliverTimeMs(due);
        producer.send(absolute);
        Message relative = message("relative");
        relative.setDelayTimeSec(DELAY_MILLIS / 1000);
        String handle = producer.send(relative).getRecallHandle();

        Inbox inbox = new Inbox();
        DefaultMQPushConsumer consumer = through.newPushConsumer(group);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.orderly());
        consumer.start();
        for (MessageExt got : inbox.await(2, LIMIT)) {
            assertTrue(got.getStoreTimestamp() >= due, "delivered too early");
        }
        assertEquals(Set.of("absolute", "relative"), inbox.distinctTexts());
        assertEquals(604, assertThrows(MQBrokerException.class, () -> producer.recallMessage(topic, handle)).getResponseCode());
    }
}

package rmq.e2e.clients;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.junit.jupiter.api.Test;
import rmq.e2e.Await;
import rmq.e2e.ClusterTest;
import rmq.e2e.Inbox;

/** A push consumer receives what `rocketmq admin` resends or hands to it. */
class ResendTest extends ClusterTest {
    /** Long enough for the producer to compress it. */
    private static final String BODY = "body ".repeat(2000);

    @Test
    void a_dead_letter_arrives_unchanged_by_every_destination() throws Exception {
        topology.createTopic(topic, 1);
        Inbox inbox = new Inbox();
        startConsumerThatFailsOnce(inbox);
        Message message = new Message(topic, "tag", "key", bytes(BODY));
        message.putUserProperty("colour", "blue");
        SendResult sent = clients.producer(unique("producer")).send(message);
        Await.until(LIMIT, "a dead letter", () -> admin("dlq", "list", group, "--topic", topic).contains(topic));
        assertTrue(admin("dlq", "list").contains(group));
        Await.until(LIMIT, "the message's state",
            () -> admin("message", "--id", sent.getOffsetMsgId(), "--groups").contains("dead letter"));
        Await.until(LIMIT, "a plan", () -> admin("dlq", "resend", group, "--all", "--dry-run").contains("planned"));

        for (String destination : List.of("group", "topic", "consumer")) {
            String output = admin("dlq", "resend", group, "--all", "--destination", destination);
            assertTrue(output.endsWith("exit 0"), output);
        }
        String output = admin("message", "--id", sent.getOffsetMsgId(), "--consume-directly", group);
        assertTrue(output.contains("CR_SUCCESS"), output);
        for (MessageExt got : inbox.await(4, LIMIT)) {
            assertEquals(List.of(sent.getMsgId(), "tag", "key", "blue", BODY),
                List.of(got.getMsgId(), got.getTags(), got.getKeys(), got.getUserProperty("colour"), text(got)));
        }

        output = admin("dlq", "resend", group, "--id", sent.getOffsetMsgId());
        assertTrue(output.contains("not a dead letter") && output.endsWith("exit 1"), output);
        assertEquals(4, inbox.all().size());
    }

    private void startConsumerThatFailsOnce(Inbox inbox) throws Exception {
        AtomicBoolean failed = new AtomicBoolean();
        DefaultMQPushConsumer consumer = clients.newPushConsumer(group);
        consumer.setMaxReconsumeTimes(0);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> failed.getAndSet(true)
            ? inbox.concurrently().consumeMessage(messages, context) : ConsumeConcurrentlyStatus.RECONSUME_LATER);
        consumer.start();
    }

    /** The command's output, followed by its exit code. */
    private static String admin(String... arguments) throws Exception {
        List<String> line = new ArrayList<>(List.of(System.getenv("ROCKETMQ_BIN"), "admin", "--timeout", "30"));
        line.addAll(List.of(arguments));
        Process process = new ProcessBuilder(line).redirectErrorStream(true).start();
        return new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8) + "exit " + process.waitFor();
    }
}

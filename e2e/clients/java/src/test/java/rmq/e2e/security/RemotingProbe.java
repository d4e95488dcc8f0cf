package rmq.e2e.security;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/** The remoting client with credentials. It runs on the jars of 4.9 and of 5.x. */
public final class RemotingProbe {
    private RemotingProbe() {
    }

    public static void main(String[] arguments) throws InterruptedException {
        Attempt.runAll(arguments, attempt -> {
            attempt.report("send", () -> send(attempt));
            attempt.report("receive", () -> {
                // A push consumer only logs a refusal, so a pull comes first.
                pull(attempt);
                push(attempt);
            });
        });
    }

    private static void send(Attempt attempt) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer(attempt.name(), attempt.hook());
        attempt.configure(producer);
        producer.start();
        // Unlike a send, this passes on why the route was refused.
        producer.fetchPublishMessageQueues(attempt.name());
        producer.send(message(attempt));
        producer.send(List.of(message(attempt), message(attempt)));
    }

    private static Message message(Attempt attempt) {
        // The signature covers the key, so it also tests the encoding of text beyond ASCII.
        return new Message(attempt.name(), "tag", "订单", "probe".getBytes(StandardCharsets.UTF_8));
    }

    @SuppressWarnings("deprecation")
    private static void pull(Attempt attempt) throws Exception {
        DefaultMQPullConsumer consumer = new DefaultMQPullConsumer(attempt.name() + "-pull", attempt.hook());
        attempt.configure(consumer);
        consumer.start();
        MessageQueue queue = consumer.fetchSubscribeMessageQueues(attempt.name()).iterator().next();
        List<MessageExt> found = Objects.requireNonNull(consumer.pull(queue, "*", 0, 1).getMsgFoundList(), "no message");
        consumer.sendMessageBack(found.get(0), 1, queue.getBrokerName());
    }

    private static void push(Attempt attempt) throws Exception {
        CompletableFuture<MessageExt> first = new CompletableFuture<>();
        DefaultMQPushConsumer consumer =
            new DefaultMQPushConsumer(attempt.name(), attempt.hook(), new AllocateMessageQueueAveragely());
        attempt.configure(consumer);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(attempt.name(), "*");
        consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            first.complete(messages.get(0));
            return ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
        first.get(90, TimeUnit.SECONDS);
    }
}

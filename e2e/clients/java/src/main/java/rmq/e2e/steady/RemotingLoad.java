package rmq.e2e.steady;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.MessageQueueSelector;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/**
 * A steady load by the remoting client with every setting at its default. It runs with the 5.x and the 4.x clients.
 *
 * <pre>RemotingLoad NAMESRV JOURNAL UNTIL TOPIC...</pre>
 *
 * The end of a topic's name selects its clients: {@code -plain}, {@code -ordered}, {@code -keyed}, {@code -pop},
 * {@code -delayed}, {@code -timer} or {@code -tx}. A topic's consumer group has the same name.
 */
public final class RemotingLoad {
    private static final MessageQueueSelector BY_KEY = (queues, message, key) -> queues.get((Integer) key % queues.size());
    /** Five seconds. */
    private static final int DELAY_LEVEL = 2;
    private static final int TIMER_SECONDS = 5;

    private final String namesrv;
    private final Journal journal;

    private RemotingLoad(String namesrv, Journal journal) {
        this.namesrv = namesrv;
        this.journal = journal;
    }

    public static void main(String[] args) throws Exception {
        RemotingLoad load = new RemotingLoad(args[0], new Journal(args[1], args[2]));
        for (int i = 3; i < args.length; i++) {
            if (args[i].endsWith("-ordered") || args[i].endsWith("-keyed")) {
                load.ordered(args[i]);
            } else {
                load.unordered(args[i]);
            }
        }
        System.out.println("started");
        load.journal.awaitEnd();
    }

    private void unordered(String topic) throws Exception {
        DefaultMQPushConsumer consumer = consumer(topic);
        if (topic.endsWith("-pop")) {
            PopMode.enable(consumer, topic);
        }
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> journal.consume(topic, 0, message.getQueueId(), message.getBody()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        if (topic.endsWith("-tx")) {
            journal.produce(topic, new Transactions(namesrv, topic));
        } else {
            DefaultMQProducer producer = producer(topic);
            journal.produce(topic, (key, body) -> check(producer.send(message(topic, body))));
        }
    }

    private static Message message(String topic, byte[] body) {
        Message message = new Message(topic, body);
        if (topic.endsWith("-delayed")) {
            message.setDelayTimeLevel(DELAY_LEVEL);
        } else if (topic.endsWith("-timer")) {
            message.setDelayTimeSec(TIMER_SECONDS);
        }
        return message;
    }

    private void ordered(String topic) throws Exception {
        for (int number : topic.endsWith("-keyed") ? new int[] {0} : new int[] {0, 1}) {
            DefaultMQPushConsumer consumer = consumer(topic);
            // The 4.5 client gives all consumers of a process one id, and then refuses a second one of a group.
            consumer.setInstanceName(ProcessHandle.current().pid() + "-" + number);
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                // Queue ids repeat in each broker group.
                int queue = context.getMessageQueue().hashCode() & Integer.MAX_VALUE;
                messages.forEach(message -> journal.consume(topic, number, queue, message.getBody()));
                return ConsumeOrderlyStatus.SUCCESS;
            });
            consumer.start();
        }
        DefaultMQProducer producer = producer(topic);
        journal.produce(topic, (key, body) -> check(producer.send(new Message(topic, body), BY_KEY, key)));
    }

    private DefaultMQPushConsumer consumer(String topic) throws MQClientException {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(Signer.fromEnvironment());
        consumer.setConsumerGroup(topic);
        consumer.setNamesrvAddr(namesrv);
        consumer.subscribe(topic, "*");
        return consumer;
    }

    private DefaultMQProducer producer(String topic) throws MQClientException {
        DefaultMQProducer producer = new DefaultMQProducer(topic + "-producer", Signer.fromEnvironment());
        producer.setNamesrvAddr(namesrv);
        producer.start();
        return producer;
    }

    static void check(SendResult result) {
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException("the send's status is " + result.getSendStatus());
        }
    }
}

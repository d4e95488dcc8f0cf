package rmq.e2e.load;

import java.util.function.Consumer;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.remoting.RPCHook;

/** Asynchronous sends and a push consumer. The runner has created the topic, the group and the user. */
final class RocketMqClient implements Client {
    /** A batch is sent once it is larger than this. It then has 15 messages, as one of Kafka's 16 KiB has. */
    private static final int BATCH_BYTES = 14 * 1024;
    /** With the default of 3 s, a stall would show as failures instead of latency. Kafka's client waits longer too. */
    private static final int TIMEOUT_MILLIS = 20_000;

    private final DefaultMQProducer producer;

    RocketMqClient(Settings settings, Consumer<byte[]> receiver) throws Exception {
        RPCHook signer = settings.isSecured() ? secure(settings) : null;
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(GROUP, signer);
        producer = new DefaultMQProducer(GROUP, signer);
        // This covers route queries, the first of which a cold JVM may not finish in time. It does not cover sends.
        consumer.setMqClientApiTimeout(TIMEOUT_MILLIS);
        producer.setMqClientApiTimeout(TIMEOUT_MILLIS);
        if (settings.isSecured()) {
            producer.setSendMsgTimeout(TIMEOUT_MILLIS);
            // The listener takes what a pull returned at once, as a poll of Kafka does.
            consumer.setConsumeMessageBatchMaxSize(consumer.getPullBatchSize());
        }
        consumer.setNamesrvAddr(settings.servers());
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(TOPIC, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> receiver.accept(message.getBody()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();

        producer.setNamesrvAddr(settings.servers());
        if (settings.lingerMillis() > 0) {
            producer.setAutoBatch(true);
            producer.batchMaxDelayMs(settings.lingerMillis());
            producer.batchMaxBytes(BATCH_BYTES);
        }
        producer.start();
    }

    private static RPCHook secure(Settings settings) {
        System.setProperty("tls.enable", "true");
        System.setProperty("tls.test.mode.enable", "false");
        System.setProperty("tls.client.authServer", "true");
        System.setProperty("tls.client.trustCertPath", settings.ca());
        Settings.Login login = settings.application();
        return new AclClientRPCHook(new SessionCredentials(login.user(), login.password()));
    }

    @Override
    public void send(byte[] body, Consumer<Throwable> outcome) throws Exception {
        producer.send(new Message(TOPIC, body), new SendCallback() {
            @Override
            public void onSuccess(SendResult result) {
                // The other statuses mean that no replica has confirmed the message.
                SendStatus status = result.getSendStatus();
                outcome.accept(status == SendStatus.SEND_OK ? null : new IllegalStateException(status.name()));
            }

            @Override
            public void onException(Throwable error) {
                outcome.accept(error);
            }
        });
    }
}

package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.common.message.MessageExt;

/** Prints the messages of the topic "orders" until Ctrl-C, over the remoting protocol. */
public final class OrderConsumer {
    public static void main(String[] args) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("billing-java-remoting");
        consumer.setNamesrvAddr(System.getenv().getOrDefault("NAMESRV_ADDR", "127.0.0.1:9876"));
        consumer.subscribe("orders", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            for (MessageExt message : messages) {
                System.out.println("received " + message.getMsgId() + ": " + new String(message.getBody(), UTF_8));
            }
            // Return RECONSUME_LATER to have the messages delivered again.
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();

        // The client's threads keep the JVM running. Shutting down commits the consumer's offsets.
        Runtime.getRuntime().addShutdownHook(new Thread(consumer::shutdown));
        System.out.println("waiting for messages");
    }
}

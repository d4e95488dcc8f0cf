package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** Sends three messages to the topic "orders" over the remoting protocol. */
public final class OrderProducer {
    public static void main(String[] args) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("checkout");
        producer.setNamesrvAddr(System.getenv().getOrDefault("NAMESRV_ADDR", "127.0.0.1:9876"));
        producer.start();
        try {
            for (int number = 1; number <= 3; number++) {
                String body = "order " + number + " from java-remoting";
                Message message = new Message("orders", body.getBytes(UTF_8));
                message.setTags("created");
                message.setKeys("order-" + number);

                SendResult result = producer.send(message);
                // A flush or replication timeout is a status, not an exception.
                if (result.getSendStatus() != SendStatus.SEND_OK) {
                    throw new IllegalStateException(body + " may not be durable: " + result.getSendStatus());
                }
                System.out.println("sent " + result.getMsgId() + ": " + body);
            }
        } finally {
            producer.shutdown();
        }
    }
}

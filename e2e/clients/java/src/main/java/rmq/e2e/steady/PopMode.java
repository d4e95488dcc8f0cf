package rmq.e2e.steady;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.common.message.MessageRequestMode;
import rmq.e2e.Clients;
import rmq.e2e.Topology;

/** Switches a push consumer to pop. It is a class of its own because the 4.9 client has no pop. */
final class PopMode {
    private static final int SHARED_QUEUES = 8;
    private static final long ADMIN_MS = 10_000;

    private PopMode() {
    }

    static void enable(DefaultMQPushConsumer consumer, String topic) throws Exception {
        try (Clients clients = new Clients(consumer.getNamesrvAddr())) {
            clients.admin().setMessageRequestMode(new Topology(clients).brokerAddr(), topic, consumer.getConsumerGroup(),
                MessageRequestMode.POP, SHARED_QUEUES, ADMIN_MS);
        }
        consumer.setClientRebalance(false);
    }
}

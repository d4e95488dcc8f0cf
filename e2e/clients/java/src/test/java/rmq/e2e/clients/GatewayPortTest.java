package rmq.e2e.clients;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeFalse;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.junit.jupiter.api.Test;
import rmq.e2e.Clients;
import rmq.e2e.ClusterTest;
import rmq.e2e.Inbox;

/** Clients that know nothing but the gateway's port for their protocol. */
class GatewayPortTest extends ClusterTest {
    private static final int COUNT = 60;

    @Test
    void clients_send_and_consume_through_the_gateway_and_brokers_know_them() throws Exception {
        String gateway = System.getenv("GATEWAY_4X_ADDR");
        assumeFalse(gateway == null || gateway.isBlank(), "the cluster has no gateway");
        topology.createTopic(topic, 4);
        try (Clients through = new Clients(gateway)) {
            DefaultMQProducer producer = through.producer(unique("producer"));
            for (int i = 0; i < COUNT; i++) {
                producer.send(message("m" + i));
            }
            Inbox inbox = new Inbox();
            DefaultMQPushConsumer consumer = through.newPushConsumer(group);
            consumer.subscribe(topic, "*");
            consumer.registerMessageListener(inbox.concurrently());
            consumer.start();
            inbox.await(COUNT, LIMIT);
            assertEquals(COUNT, inbox.distinctTexts().size());
            awaitAllConsumed(COUNT);
            var members = clients.admin().examineConsumerConnectionInfo(group).getConnectionSet();
            assertEquals(1, members.size());
            String id = members.iterator().next().getClientId();
            assertTrue(clients.admin().getConsumerRunningInfo(group, id, false).getMqTable().size() > 0);
        }
    }
}

package rmq.e2e.clients;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.Set;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageRequestMode;
import org.apache.rocketmq.remoting.protocol.ResponseCode;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;
import org.junit.jupiter.api.Test;
import rmq.e2e.ClusterTest;
import rmq.e2e.Inbox;

/** Clients do not evaluate SQL92 themselves, so whatever the broker lets through arrives. */
class SqlFilterTest extends ClusterTest {
    private static final int COUNT = 10;
    private static final String EXPRESSION = "TAGS = 'odd' AND amount BETWEEN 4 AND 9 AND region IS NULL";

    private final Inbox inbox = new Inbox();

    @Test
    void a_pulling_consumer_gets_only_the_selected_messages() throws Exception {
        expectSelected(consumer(EXPRESSION));
    }

    @Test
    void a_popping_consumer_gets_only_the_selected_messages() throws Exception {
        DefaultMQPushConsumer consumer = consumer(EXPRESSION);
        SubscriptionGroupConfig config = new SubscriptionGroupConfig();
        config.setGroupName(group);
        clients.admin().createAndUpdateSubscriptionGroupConfig(topology.brokerAddr(), config);
        clients.admin().setMessageRequestMode(topology.brokerAddr(), topic, group, MessageRequestMode.POP, 8, LIMIT.toMillis());
        consumer.setClientRebalance(false);
        expectSelected(consumer);
    }

    @Test
    void a_consumer_with_an_invalid_expression_does_not_start() throws Exception {
        MQClientException error = assertThrows(MQClientException.class, consumer("amount >")::start);
        assertEquals(ResponseCode.SUBSCRIPTION_PARSE_FAILED, error.getResponseCode());
    }

    private DefaultMQPushConsumer consumer(String expression) throws Exception {
        topology.createTopic(topic, 1);
        DefaultMQPushConsumer consumer = clients.newPushConsumer(group);
        consumer.subscribe(topic, MessageSelector.bySql(expression));
        consumer.registerMessageListener(inbox.concurrently());
        return consumer;
    }

    private void expectSelected(DefaultMQPushConsumer consumer) throws Exception {
        consumer.start();
        DefaultMQProducer producer = clients.producer(unique("producer"));
        for (int amount = 0; amount < COUNT; amount++) {
            Message message = new Message(topic, amount % 2 == 0 ? "even" : "odd", bytes("m" + amount));
            message.putUserProperty("amount", String.valueOf(amount));
            producer.send(message);
        }
        inbox.await(3, LIMIT);
        awaitAllConsumed(COUNT);
        assertEquals(Set.of("m5", "m7", "m9"), inbox.distinctTexts());
    }
}

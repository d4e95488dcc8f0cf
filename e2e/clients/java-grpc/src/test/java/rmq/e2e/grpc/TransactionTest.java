package rmq.e2e.grpc;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.junit.jupiter.api.Test;

/** Commits, rollbacks and checks through the proxy. */
class TransactionTest {
    private static Transaction begin(Producer producer, String topic, String body) throws Exception {
        Transaction transaction = producer.beginTransaction();
        producer.send(Gateway.PROVIDER.newMessageBuilder().setTopic(topic).setBody(body.getBytes()).build(), transaction);
        return transaction;
    }

    @Test
    void only_committed_messages_arrive_and_each_once() throws Exception {
        String topic = Gateway.topic("TRANSACTION");
        var builder = Gateway.PROVIDER.newProducerBuilder()
                .setClientConfiguration(Gateway.configuration())
                .setTopics(topic)
                .setTransactionChecker(message -> TransactionResolution.COMMIT);
        try (Gateway gateway = new Gateway(); Producer producer = builder.build()) {
            begin(producer, topic, "dropped").rollback();
            Transaction committed = begin(producer, topic, "committed");
            committed.commit();
            committed.commit();
            String refusal = assertThrows(ClientException.class, committed::rollback).getMessage();
            assertTrue(refusal.contains("already committed"), refusal);
            begin(producer, topic, "checked");
            var consumer = gateway.simple(Gateway.group(false, 16), topic, "*");
            var got = Gateway.receive(consumer, 2, Duration.ofSeconds(60), message -> true);
            assertEquals(List.of("checked", "committed"), got.stream().map(Gateway::body).sorted().toList());
        }
    }
}

package rmq.e2e.grpc;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.junit.jupiter.api.Test;

/** SQL92 subscriptions through the proxy. */
class SqlFilterTest {
    private static final Duration INVISIBLE = Duration.ofSeconds(30);

    @Test
    void a_valid_expression_selects_and_an_invalid_one_is_refused() throws Exception {
        try (Gateway gateway = new Gateway()) {
            String topic = Gateway.topic("NORMAL");
            SimpleConsumer consumer = gateway.simple(Gateway.group(false, 16), topic, "*");
            consumer.subscribe(topic, new FilterExpression("amount > 9", FilterExpressionType.SQL92));
            assertTrue(consumer.receive(1, INVISIBLE).isEmpty());
            Producer producer = gateway.producer(topic);
            for (String amount : List.of("9", "many", "10")) {
                producer.send(Gateway.PROVIDER.newMessageBuilder().setTopic(topic)
                    .setBody(amount.getBytes(StandardCharsets.UTF_8)).addProperty("amount", amount).build());
            }
            assertEquals(List.of("10"), Gateway.receive(consumer, 1, INVISIBLE, m -> true).stream().map(Gateway::body).toList());

            consumer.subscribe(topic, new FilterExpression("amount >", FilterExpressionType.SQL92));
            String error = assertThrows(ClientException.class, () -> consumer.receive(1, INVISIBLE)).getMessage();
            assertTrue(error.contains("response-code=40010"), error);
        }
    }
}

package rmq.e2e.grpc;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assumptions.assumeFalse;
import static rmq.e2e.grpc.LiteParent.codeOf;
import static rmq.e2e.grpc.LiteParent.numbers;

import java.time.Duration;
import java.util.List;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import rmq.e2e.grpc.LiteParent.Reader;

/**
 * What needs the broker of {@code e2e/src/suite/lite_limits.rs}: its small limits, which all tests share, and its users.
 * The name keeps the class out of the other suites.
 */
@Execution(ExecutionMode.SAME_THREAD)
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class LiteLimits {
    private static final int SUBSCRIPTIONS_MAX = 3;
    private static final int LITE_TOPICS_MAX = 4;
    private static final int LITE_TOPIC_QUOTA_EXCEEDED = 42901;
    private static final int LITE_SUBSCRIPTION_QUOTA_EXCEEDED = 42902;

    private static ClientConfiguration as(String user) {
        return ClientConfiguration.newBuilder()
            .setEndpoints(Gateway.environment("GRPC_ADDR"))
            .setRequestTimeout(Duration.ofSeconds(30))
            .setCredentialProvider(new StaticSessionCredentialsProvider(user, "password-of-" + user))
            .build();
    }

    @Test
    @Order(1)
    void the_clients_of_a_broker_share_its_limit_of_subscriptions() throws Exception {
        try (LiteParent parent = new LiteParent(Gateway.topic("LITE"), as("root"))) {
            String group = parent.group();
            var one = parent.reader(group).consumer();
            var two = parent.reader(group).consumer();
            for (int number : numbers(0, SUBSCRIPTIONS_MAX)) {
                one.subscribeLite("t" + number);
            }
            assertEquals(LITE_SUBSCRIPTION_QUOTA_EXCEEDED, codeOf(() -> two.subscribeLite("more")));
            for (String name : one.getLiteTopicSet()) {
                one.unsubscribeLite(name);
            }
            two.subscribeLite("more");
            two.unsubscribeLite("more");
        }
    }

    @Test
    @Order(2)
    void idle_lite_topics_expire_and_make_room_for_new_ones() throws Exception {
        String topic = Gateway.unique("topic");
        Gateway.admin("topic", "create", topic, "--lite", "--lite-expiry", "1m");
        try (LiteParent parent = new LiteParent(topic, as("root"))) {
            Reader subscribed = parent.reader(parent.group());
            subscribed.consumer().subscribeLite("t0");
            for (int number : numbers(0, LITE_TOPICS_MAX)) {
                parent.send("t" + number, List.of(1, 2));
            }
            subscribed.await("t0", 2);
            assertEquals(LITE_TOPIC_QUOTA_EXCEEDED, codeOf(() -> parent.send("more", 1)));

            LiteParent.awaitZero("liteTopics", "summary", topic);
            parent.send("more", 1);
            // The name begins again: its subscriber misses nothing, and nobody finds the old messages.
            parent.send("t0", 3);
            assertEquals(List.of(1, 2, 3), subscribed.await("t0", 3));
            Reader late = parent.reader(parent.group());
            late.consumer().subscribeLite("t0", OffsetOption.MIN_OFFSET);
            assertEquals(List.of(3), late.await("t0", 3));
        }
    }

    @Test
    @Order(3)
    void permissions_on_the_parent_cover_its_lite_topics() throws Exception {
        assumeFalse(LiteParent.AGAINST_JAVA, "the Java servers of this suite have no users");
        try (LiteParent reader = new LiteParent("sessions", as("reader"));
             LiteParent writer = new LiteParent("sessions", as("writer"))) {
            // A client whose settings name a forbidden topic fails to start. Each user succeeds below in its own role.
            assertThrows(IllegalStateException.class, () -> reader.send("chat", 1));
            assertThrows(IllegalStateException.class, () -> writer.reader("agents"));
            Reader allowed = reader.reader("agents");
            allowed.consumer().subscribeLite("chat");
            writer.send("chat", 2);
            assertEquals(List.of(2), allowed.await("chat", 2));
            // This one comes only after the acknowledgement of the one before it.
            writer.send("chat", 3);
            assertEquals(List.of(2, 3), allowed.await("chat", 3));
        }
    }
}

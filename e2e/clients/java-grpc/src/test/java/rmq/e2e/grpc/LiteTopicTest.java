package rmq.e2e.grpc;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static rmq.e2e.grpc.LiteParent.AGAINST_JAVA;
import static rmq.e2e.grpc.LiteParent.codeOf;
import static rmq.e2e.grpc.LiteParent.numbers;

import java.util.List;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.junit.jupiter.api.Test;
import rmq.e2e.grpc.LiteParent.Reader;

/** Lite topics through the proxy. */
class LiteTopicTest {
    private static final int COUNT = 50;
    private static final int ILLEGAL_LITE_TOPIC = 40020;

    @Test
    void each_client_receives_its_own_lite_topics_in_order() throws Exception {
        ClientConfiguration defaults = ClientConfiguration.newBuilder().setEndpoints(Gateway.environment("GRPC_ADDR")).build();
        try (Gateway gateway = new Gateway()) {
            // The first client of a JVM may spend its whole default timeout on loading classes.
            gateway.producer(Gateway.topic("NORMAL"));
        }
        try (LiteParent parent = new LiteParent(Gateway.topic("LITE"), defaults)) {
            String group = parent.group();
            Reader one = parent.reader(group);
            Reader two = parent.reader(group);
            parent.send("a", 0);
            one.consumer().subscribeLite("a");
            one.consumer().subscribeLite("b");
            two.consumer().subscribeLite("c");
            for (int number : numbers(1, COUNT)) {
                for (String name : List.of("a", "b", "c")) {
                    parent.send(name, number);
                }
            }
            one.await("b", COUNT - 1);
            two.await("c", COUNT - 1);
            LiteParent.awaitAcknowledged(group);

            one.consumer().unsubscribeLite("b");
            parent.send("b", COUNT);
            parent.send("a", COUNT);
            one.await("a", COUNT);
            two.consumer().subscribeLite("b");
            two.await("b", COUNT);
            assertEquals(Map.of("a", numbers(0, COUNT + 1), "b", numbers(1, COUNT)), one.got());
            assertEquals(Map.of("b", List.of(COUNT), "c", numbers(1, COUNT)), two.got());
        }
    }

    @Test
    void in_an_exclusive_group_a_new_subscriber_displaces_the_old_one() throws Exception {
        try (LiteParent parent = new LiteParent()) {
            String group = parent.group("--lite-exclusive", "true");
            Reader old = parent.reader(group);
            Reader next = parent.reader(group);
            old.consumer().subscribeLite("a");
            parent.send("a", numbers(0, 5));
            old.await("a", 4);
            LiteParent.awaitAcknowledged(group);

            next.consumer().subscribeLite("a");
            Gateway.await("the old subscriber is notified", () -> old.consumer().getLiteTopicSet().isEmpty());
            parent.send("a", numbers(5, 10));
            assertEquals(numbers(5, 10), next.await("a", 9));
            assertEquals(numbers(0, 5), old.got().get("a"));
        }
    }

    @Test
    void an_offset_option_says_where_a_subscription_begins() throws Exception {
        record Start(String name, OffsetOption option, int first) {
        }
        try (LiteParent parent = new LiteParent()) {
            String group = parent.group();
            Reader earlier = parent.reader(group);
            List<String> names = List.of("last", "min", "max", "offset", "tail", "time");
            for (String name : names) {
                earlier.consumer().subscribeLite(name);
                parent.send(name, numbers(0, 4));
                earlier.await(name, 3);
            }
            LiteParent.awaitAcknowledged(group);
            for (String name : names) {
                earlier.consumer().unsubscribeLite(name);
                parent.send(name, numbers(4, 7));
            }
            long stored = System.currentTimeMillis();
            Gateway.await("the next millisecond", () -> System.currentTimeMillis() > stored);
            for (String name : names) {
                parent.send(name, numbers(7, 10));
            }

            // The group has consumed 4 of 10 messages. A tail counts back from there. Java ignores a time.
            List<Start> starts = List.of(
                new Start("last", OffsetOption.LAST_OFFSET, 4),
                new Start("min", OffsetOption.MIN_OFFSET, 0),
                new Start("max", OffsetOption.MAX_OFFSET, 10),
                new Start("offset", OffsetOption.ofOffset(6), 6),
                new Start("tail", OffsetOption.ofTailN(2), 2),
                new Start("time", OffsetOption.ofTimestamp(stored + 1), AGAINST_JAVA ? 4 : 7));
            Reader reader = parent.reader(group);
            for (Start start : starts) {
                reader.consumer().subscribeLite(start.name(), start.option());
                parent.send(start.name(), 10);
                assertEquals(numbers(start.first(), 11), reader.await(start.name(), 10), start.name());
            }
        }
    }

    @Test
    void a_message_that_keeps_failing_holds_back_the_next_until_it_is_a_dead_letter() throws Exception {
        int poison = 666_666;
        try (LiteParent parent = new LiteParent()) {
            String group = parent.group("--retries", "1");
            Reader reader = parent.reader(group, message -> Integer.parseInt(Gateway.body(message)) != poison);
            reader.consumer().subscribeLite("a");
            parent.send("a", List.of(1, poison, 2));
            assertEquals(List.of(1, poison, poison, 2), reader.await("a", 2));
            Gateway.await("the dead letter", () -> Gateway.deadLetters(group).contains(String.valueOf(poison)));
            // The dead letter must not enter its lite topic again.
            parent.send("a", 3);
            assertEquals(List.of(1, poison, poison, 2, 3), reader.await("a", 3));
        }
    }

    @Test
    void a_client_subscribes_up_to_its_quota_and_again_after_it_unsubscribes() throws Exception {
        try (LiteParent parent = new LiteParent()) {
            Reader reader = parent.reader(parent.group("--lite-max-subscriptions", "2"));
            reader.consumer().subscribeLite("a");
            reader.consumer().subscribeLite("b");
            assertEquals(42902, codeOf(() -> reader.consumer().subscribeLite("c")));
            reader.consumer().unsubscribeLite("a");
            reader.consumer().subscribeLite("c");
            parent.send("c", 1);
            assertEquals(List.of(1), reader.await("c", 1));
        }
    }

    @Test
    void a_name_is_at_most_64_letters_digits_hyphens_and_underscores() throws Exception {
        try (LiteParent parent = new LiteParent()) {
            Reader reader = parent.reader(parent.group());
            String longest = "aZ9-_xyz".repeat(8);
            assertEquals(ILLEGAL_LITE_TOPIC, codeOf(() -> parent.send(longest + "a", 1)));
            for (String name : List.of("a$b", "a,b", "../a", "grüße")) {
                assertEquals(ILLEGAL_LITE_TOPIC, codeOf(() -> parent.send(name, 1)), name);
                assertEquals(ILLEGAL_LITE_TOPIC, codeOf(() -> reader.consumer().subscribeLite(name)), name);
            }
            reader.consumer().subscribeLite(longest);
            parent.send(longest, 1);
            assertEquals(List.of(1), reader.await(longest, 1));
        }
    }

    @Test
    void a_consumer_starts_only_in_a_group_that_is_bound_to_its_parent() throws Exception {
        try (LiteParent parent = new LiteParent(); LiteParent other = new LiteParent()) {
            parent.reader(parent.group());
            // The proxy ends the telemetry stream. The client logs the reason, and fails to start.
            for (String group : List.of(other.group(), Gateway.group(true, 16))) {
                assertThrows(IllegalStateException.class, () -> parent.reader(group));
            }
        }
    }
}

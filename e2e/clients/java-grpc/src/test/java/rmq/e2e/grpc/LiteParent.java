package rmq.e2e.grpc;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.junit.jupiter.api.function.Executable;

/** A parent topic with a producer, and the lite push consumers that were opened on it. */
final class LiteParent implements AutoCloseable {
    static final boolean AGAINST_JAVA = "java".equals(System.getenv("E2E_AGAINST"));
    private static final Pattern CODE = Pattern.compile("response-code=(\\d+)");

    final String topic;
    private final ClientConfiguration configuration;
    private final List<AutoCloseable> open = new ArrayList<>();
    private Producer producer;

    /** A consumer, and the bodies that its listener was given from each lite topic. */
    record Reader(LitePushConsumer consumer, Map<String, List<Integer>> got) {
        /** Waits for a message, and returns all that came from its lite topic. */
        List<Integer> await(String liteTopic, int number) {
            Gateway.await("message " + number + " of " + liteTopic, () -> got.getOrDefault(liteTopic, List.of()).contains(number));
            return got.get(liteTopic);
        }
    }

    LiteParent() throws Exception {
        this(Gateway.topic("LITE"), Gateway.configuration());
    }

    LiteParent(String topic, ClientConfiguration configuration) {
        this.topic = topic;
        this.configuration = configuration;
    }

    static List<Integer> numbers(int first, int end) {
        return IntStream.range(first, end).boxed().toList();
    }

    /** The gRPC status code with which a call is refused. */
    static int codeOf(Executable call) {
        Exception failure = assertThrows(Exception.class, call);
        for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
            Matcher code = CODE.matcher(String.valueOf(cause.getMessage()));
            if (code.find()) {
                return Integer.parseInt(code.group(1));
            }
        }
        throw new AssertionError("the call failed without a status code", failure);
    }

    /** Waits until a number in the JSON of `rocketmq admin lite COMMAND NAME` is 0. */
    static void awaitZero(String field, String command, String name) {
        Pattern number = Pattern.compile("\"" + field + "\": ?(\\d+)");
        Gateway.await(field + " of " + name + " is 0", () -> {
            String report = assertDoesNotThrow(() -> Gateway.admin("lite", command, name, "-o", "json"));
            return number.matcher(report).results().findFirst().orElseThrow().group(1).equals("0");
        });
    }

    static void awaitAcknowledged(String group) {
        awaitZero("lag", "lag", group);
    }

    /** Creates a group that is bound to this parent, with more options of `group create`. */
    String group(String... options) throws Exception {
        String group = Gateway.unique("group");
        List<String> line = new ArrayList<>(List.of("group", "create", group, "--lite-parent", topic));
        // Java's proxy lets the client of a group that is not ordered consume a batch concurrently.
        line.addAll(List.of("--ordered", String.valueOf(AGAINST_JAVA)));
        line.addAll(List.of(options));
        Gateway.admin(line.toArray(String[]::new));
        return group;
    }

    void send(String liteTopic, int number) throws Exception {
        if (producer == null) {
            producer = Gateway.PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
            open.add(producer);
        }
        var message = Gateway.PROVIDER.newMessageBuilder().setTopic(topic).setLiteTopic(liteTopic);
        producer.send(message.setBody(String.valueOf(number).getBytes()).build());
    }

    void send(String liteTopic, List<Integer> numbers) throws Exception {
        for (int number : numbers) {
            send(liteTopic, number);
        }
    }

    Reader reader(String group) throws Exception {
        return reader(group, message -> true);
    }

    Reader reader(String group, Gateway.Listener listener) throws Exception {
        Map<String, List<Integer>> got = new ConcurrentHashMap<>();
        LitePushConsumer consumer = Gateway.PROVIDER.newLitePushConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(group)
            .bindTopic(topic)
            .setMessageListener(message -> {
                got.computeIfAbsent(message.getLiteTopic().orElseThrow(), name -> new CopyOnWriteArrayList<>())
                    .add(Integer.valueOf(Gateway.body(message)));
                return listener.take(message) ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE;
            })
            .build();
        open.add(consumer);
        // On a busy host, 5.2.2 gets its queues before its start has ended, and then never polls them.
        // Its next scan recreates the queues that it lacks.
        Map<?, ?> queues = (Map<?, ?>) field(consumer, "processQueueTable");
        if (((Number) field(consumer, "receptionTimes")).longValue() == 0) {
            queues.clear();
        }
        return new Reader(consumer, got);
    }

    private static Object field(LitePushConsumer consumer, String name) throws ReflectiveOperationException {
        var field = consumer.getClass().getSuperclass().getDeclaredField(name);
        field.setAccessible(true);
        return field.get(consumer);
    }

    /** Does not wait: a consumer closes only when its long poll ends, after half a minute. */
    @Override
    public void close() {
        for (AutoCloseable client : open) {
            new Thread(() -> assertDoesNotThrow(client::close)).start();
        }
    }
}

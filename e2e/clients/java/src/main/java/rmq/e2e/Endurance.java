package rmq.e2e;

import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/**
 * Official producers and a push consumer that go on until a file appears, whatever becomes of the brokers, and then
 * wait until everything that was acknowledged has been consumed.
 */
final class Endurance {
    private static final int PRODUCERS = 4;
    private static final long PACE_NANOS = Duration.ofMillis(5).toNanos();
    private static final Duration CONSUMED = Duration.ofSeconds(90);
    private static final int GIVEN_UP_MS = 10_000;
    private static final int SHOWN = 10;
    private static final long SLOW_NANOS = Duration.ofSeconds(1).toNanos();

    private final Set<String> acknowledged = ConcurrentHashMap.newKeySet();
    private final Set<String> consumed = ConcurrentHashMap.newKeySet();
    private final AtomicInteger repeated = new AtomicInteger();
    private final AtomicInteger failed = new AtomicInteger();
    private final AtomicLong longestNanos = new AtomicLong();

    /** Prints one JSON line; 0 if nothing is missing. */
    int run(String namesrv, String topic, Path until) throws Exception {
        try (Clients clients = Clients.withDefaultRoutes(namesrv)) {
            DefaultMQPushConsumer consumer = clients.newPushConsumer("endurance-consumer");
            consumer.subscribe(topic, "*");
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                messages.forEach(message -> {
                    if (!consumed.add(message.getKeys())) {
                        repeated.incrementAndGet();
                    }
                });
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            consumer.start();
            DefaultMQProducer producer = clients.producer("endurance-producer");
            producer.setSendMsgTimeout(GIVEN_UP_MS);
            List<Thread> threads = new ArrayList<>();
            for (int number = 0; number < PRODUCERS; number++) {
                String name = "p" + number;
                Thread thread = new Thread(() -> produce(producer, topic, name, until));
                thread.start();
                threads.add(thread);
            }
            Await.until(CONSUMED, "a first acknowledged send", () -> !acknowledged.isEmpty());
            System.out.println("{\"started\":true}");
            for (Thread thread : threads) {
                thread.join();
            }
            try {
                Await.until(CONSUMED, "everything consumed", () -> consumed.containsAll(acknowledged));
            } catch (AssertionError e) {
                System.err.println(e.getMessage());
            }
        }
        List<String> missing = acknowledged.stream().filter(key -> !consumed.contains(key)).limit(SHOWN).toList();
        System.out.printf("{\"acknowledged\":%d,\"failed\":%d,\"repeated\":%d,\"longestSendMillis\":%d,\"missing\":%s}%n",
                acknowledged.size(), failed.get(), repeated.get(), longestNanos.get() / 1_000_000,
                missing.isEmpty() ? "[]" : "[\"" + String.join("\",\"", missing) + "\"]");
        return missing.isEmpty() ? 0 : 1;
    }

    private void produce(DefaultMQProducer producer, String topic, String name, Path until) {
        for (long number = 0; !Files.exists(until); number++) {
            String key = name + "-" + number;
            Message message = new Message(topic, "", key, key.getBytes(StandardCharsets.UTF_8));
            long began = System.nanoTime();
            try {
                SendStatus status = producer.send(message).getSendStatus();
                if (status == SendStatus.SEND_OK) {
                    acknowledged.add(key);
                } else {
                    failed.incrementAndGet();
                    System.err.printf("%s %s: %s%n", Instant.now(), key, status);
                }
            } catch (Exception e) {
                failed.incrementAndGet();
                System.err.printf("%s %s: %s, caused by %s%n", Instant.now(), key, e.getClass().getSimpleName(), e.getCause());
            }
            long took = System.nanoTime() - began;
            if (took > SLOW_NANOS) {
                System.err.printf("%s %s took %d ms%n", Instant.now(), key, took / 1_000_000);
            }
            longestNanos.accumulateAndGet(took, Math::max);
            LockSupport.parkNanos(PACE_NANOS);
        }
    }
}

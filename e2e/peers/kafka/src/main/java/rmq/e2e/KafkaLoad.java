package rmq.e2e;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.LongAdder;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Loads Kafka through its official client, with requests like those of {@code rocketmq bench}.
 *
 * <p>Arguments: ADDRESS LOAD MESSAGES_TO_READ. Each line of input is the length of a run in milliseconds, and is
 * answered with a line of JSON. A failed request ends the process.
 */
public final class KafkaLoad {
    private static final int PARTITIONS = 8;
    private static final int PRODUCERS = 64;
    private static final int BATCH = 16;
    /** A batch of 16 records with its headers, rounded up by less than one record. */
    private static final int BATCH_BYTES = 16_750;
    private static final int BULK_MESSAGES = 8192;
    private static final byte[] BODY = new byte[1024];
    /** Only a flush sends, so a request holds exactly the records of one step. */
    private static final Map<String, Object> ONE_BATCH = Map.of("linger.ms", 10_000, "batch.size", BATCH_BYTES);

    /** One client in a closed loop. */
    private interface Lane {
        /** Returns the number of messages that were acknowledged or received. */
        int step() throws Exception;
    }

    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final String address;
    private final String topic = "bench-" + ProcessHandle.current().pid();
    private final String load;
    private final int messagesPerPartition;

    private KafkaLoad(String[] arguments) {
        address = arguments[0];
        load = arguments[1];
        messagesPerPartition = Integer.parseInt(arguments[2]) / PARTITIONS;
    }

    public static void main(String[] arguments) throws Exception {
        KafkaLoad generator = new KafkaLoad(arguments);
        try (Scanner input = new Scanner(System.in)) {
            List<Lane> lanes = generator.prepare();
            System.out.println("ready");
            while (input.hasNextLong()) {
                System.out.println(generator.run(lanes, Duration.ofMillis(input.nextLong())));
            }
        } finally {
            generator.threads.shutdownNow();
        }
    }

    private List<Lane> prepare() throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", address))) {
            admin.createTopics(List.of(new NewTopic(topic, PARTITIONS, (short) 1))).all().get();
        }
        return switch (load) {
            case "single" -> senders(1);
            case "batch" -> senders(BATCH);
            case "bulk-send" -> List.of(sender(producer(Map.of()), null, BULK_MESSAGES));
            case "read" -> fill().stream()
                .map(partition -> reader(List.of(partition), Map.of("max.partition.fetch.bytes", 2 * BATCH_BYTES)))
                .toList();
            case "bulk-read" -> List.of(reader(fill(), Map.of()));
            default -> throw new IllegalArgumentException("unknown load: " + load);
        };
    }

    private KafkaProducer<byte[], byte[]> producer(Map<String, Object> batching) {
        Map<String, Object> settings = new HashMap<>(batching);
        // RocketMQ does not deduplicate sends, so Kafka does not pay for that either.
        settings.putAll(Map.of("bootstrap.servers", address, "acks", "1", "enable.idempotence", false));
        return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    private List<Lane> senders(int messages) {
        return IntStream.range(0, PRODUCERS)
            .mapToObj(index -> sender(producer(ONE_BATCH), index % PARTITIONS, messages))
            .toList();
    }

    /** With a null partition, the client chooses one. */
    private Lane sender(KafkaProducer<byte[], byte[]> producer, Integer partition, int messages) {
        return () -> {
            List<Future<?>> acknowledgements = new ArrayList<>(messages);
            for (int i = 0; i < messages; i++) {
                acknowledgements.add(producer.send(new ProducerRecord<>(topic, partition, null, BODY)));
            }
            producer.flush();
            for (Future<?> acknowledgement : acknowledgements) {
                acknowledgement.get();
            }
            return messages;
        };
    }

    private List<TopicPartition> fill() throws Exception {
        List<TopicPartition> partitions = new ArrayList<>();
        try (KafkaProducer<byte[], byte[]> producer = producer(ONE_BATCH)) {
            for (int partition = 0; partition < PARTITIONS; partition++) {
                sender(producer, partition, messagesPerPartition).step();
                partitions.add(new TopicPartition(topic, partition));
            }
        }
        return partitions;
    }

    private Lane reader(List<TopicPartition> partitions, Map<String, Object> fetching) {
        Map<String, Object> settings = new HashMap<>(fetching);
        // The client prefetches at the end of a partition, and the broker must not hold that request.
        settings.putAll(Map.of("bootstrap.servers", address, "fetch.max.wait.ms", 0));
        KafkaConsumer<byte[], byte[]> consumer =
            new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(partitions);
        consumer.seekToBeginning(partitions);
        return () -> {
            for (TopicPartition partition : partitions) {
                if (consumer.position(partition) >= messagesPerPartition) {
                    consumer.seek(partition, 0);
                }
            }
            return consumer.poll(Duration.ofSeconds(1)).count();
        };
    }

    private String run(List<Lane> lanes, Duration duration) throws Exception {
        long start = System.nanoTime();
        LongAdder messages = new LongAdder();
        List<Callable<LongStream>> loops = new ArrayList<>();
        for (Lane lane : lanes) {
            loops.add(() -> {
                LongStream.Builder micros = LongStream.builder();
                do {
                    long before = System.nanoTime();
                    messages.add(lane.step());
                    micros.add((System.nanoTime() - before) / 1000);
                } while (System.nanoTime() - start < duration.toNanos());
                return micros.build();
            });
        }
        LongStream.Builder micros = LongStream.builder();
        for (Future<LongStream> loop : threads.invokeAll(loops)) {
            loop.get().forEach(micros);
        }
        double seconds = (System.nanoTime() - start) / 1e9;
        // A step of a bulk load is not one request.
        String requests = load.startsWith("bulk") ? "" : describeRequests(micros.build().sorted().toArray());
        return String.format(Locale.ROOT, "{\"seconds\":%f,\"messages\":%d%s}", seconds, messages.sum(), requests);
    }

    private static String describeRequests(long[] sorted) {
        int count = sorted.length;
        return String.format(Locale.ROOT,
            ",\"requests\":%d,\"latency_micros\":{\"p50\":%d,\"p99\":%d,\"p999\":%d,\"max\":%d}",
            count, sorted[count / 2], sorted[(int) (count * 0.99)], sorted[(int) (count * 0.999)], sorted[count - 1]);
    }
}

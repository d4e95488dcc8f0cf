package rmq.e2e.load;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.function.Consumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** An idempotent producer with {@code acks=all}, and a member of a consumer group that commits its offsets. */
final class KafkaClient implements Client {
    private static final int PARTITIONS = 8;
    private static final short MEMBERS = 3;
    /** Kafka does not answer a client that speaks plaintext to it. */
    private static final int PLAINTEXT_PATIENCE_MILLIS = 1500;
    private static final int PATIENCE_MILLIS = 60_000;

    private final Settings settings;
    private final KafkaProducer<byte[], byte[]> producer;

    KafkaClient(Settings settings, Consumer<byte[]> receiver) throws Exception {
        this.settings = settings;
        createTopic();
        Settings.Login login = settings.application();
        Settings.Login mistyped = new Settings.Login(login.user(), "mistyped");
        requireRefusal(connection(mistyped, Map.of()), PATIENCE_MILLIS, SaslAuthenticationException.class);
        requireRefusal(connection(login, Map.of("security.protocol", "SASL_PLAINTEXT")), PLAINTEXT_PATIENCE_MILLIS,
            TimeoutException.class);

        Map<String, Object> sending = connection(login, Map.of("acks", "all", "linger.ms", settings.lingerMillis()));
        producer = new KafkaProducer<>(sending, new ByteArraySerializer(), new ByteArraySerializer());
        Map<String, Object> reading = connection(login, Map.of("group.id", GROUP, "auto.offset.reset", "earliest"));
        KafkaConsumer<byte[], byte[]> consumer =
            new KafkaConsumer<>(reading, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(TOPIC));
        new Thread(() -> {
            while (true) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> receiver.accept(record.value()));
            }
        }, "consumer").start();
    }

    @Override
    public void send(byte[] body, Consumer<Throwable> outcome) {
        producer.send(new ProducerRecord<>(TOPIC, body), (metadata, error) -> outcome.accept(error));
    }

    private Map<String, Object> connection(Settings.Login login, Map<String, Object> more) {
        Map<String, Object> all = new HashMap<>(Map.of(
            "bootstrap.servers", settings.servers(),
            "security.protocol", "SASL_SSL",
            "ssl.truststore.type", "PEM",
            "ssl.truststore.location", settings.ca(),
            "sasl.mechanism", "PLAIN",
            "sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%s\" password=\"%s\";"
                .formatted(login.user(), login.password())));
        all.putAll(more);
        return all;
    }

    private void createTopic() throws Exception {
        try (Admin admin = Admin.create(connection(settings.root(), Map.of()))) {
            admin.createAcls(List.of(
                allow(ResourceType.TOPIC, TOPIC, AclOperation.WRITE),
                allow(ResourceType.TOPIC, TOPIC, AclOperation.READ),
                allow(ResourceType.GROUP, GROUP, AclOperation.READ))).all().get();
            NewTopic topic = new NewTopic(TOPIC, PARTITIONS, MEMBERS).configs(Map.of("min.insync.replicas", "2"));
            admin.createTopics(List.of(topic)).all().get();
        }
    }

    private AclBinding allow(ResourceType type, String name, AclOperation operation) {
        String principal = "User:" + settings.application().user();
        return new AclBinding(new ResourcePattern(type, name, PatternType.LITERAL),
            new AccessControlEntry(principal, "*", operation, AclPermissionType.ALLOW));
    }

    private static void requireRefusal(Map<String, Object> connection, int millis, Class<?> refusal) throws Exception {
        try (Admin admin = Admin.create(connection)) {
            admin.describeCluster(new DescribeClusterOptions().timeoutMs(millis)).clusterId().get();
        } catch (ExecutionException e) {
            if (refusal.isInstance(e.getCause())) {
                return;
            }
            throw e;
        }
        throw new IllegalStateException("Kafka served a client that should have got a " + refusal.getSimpleName());
    }
}

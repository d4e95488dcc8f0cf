package rmq.e2e.grpc;

import java.util.Map;
import java.util.concurrent.Callable;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientConfigurationBuilder;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.producer.Producer;
import rmq.e2e.steady.Journal;

/**
 * A steady load by the gRPC client with every setting at its default.
 *
 * <pre>GrpcLoad PROXY JOURNAL UNTIL TOPIC...</pre>
 *
 * A topic whose name ends in {@code -fifo} or {@code -keyed} gets FIFO messages, unless it begins with {@code lite-}.
 * A topic's consumer group has the same name.
 */
public final class GrpcLoad {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final int START_ATTEMPTS = 5;

    private GrpcLoad() {
    }

    public static void main(String[] args) throws Exception {
        ClientConfigurationBuilder builder = ClientConfiguration.newBuilder().setEndpoints(args[0]);
        String user = System.getenv("ROCKETMQ_ACCESS_KEY");
        if (user != null) {
            builder.setCredentialProvider(new StaticSessionCredentialsProvider(user, System.getenv("ROCKETMQ_SECRET_KEY")));
        }
        ClientConfiguration configuration = builder.build();
        Journal journal = new Journal(args[1], args[2]);
        for (int i = 3; i < args.length; i++) {
            start(configuration, journal, args[i]);
        }
        System.out.println("started");
        journal.awaitEnd();
    }

    private static void start(ClientConfiguration configuration, Journal journal, String topic) throws Exception {
        MessageListener listener = message -> {
            byte[] body = new byte[message.getBody().remaining()];
            message.getBody().duplicate().get(body);
            // This client does not show a message's queue.
            journal.consume(topic, 0, 0, body);
            return ConsumeResult.SUCCESS;
        };
        boolean lite = topic.startsWith("lite-");
        if (lite) {
            LitePushConsumer consumer = retry(PROVIDER.newLitePushConsumerBuilder()
                .setClientConfiguration(configuration)
                .setConsumerGroup(topic)
                .bindTopic(topic)
                .setMessageListener(listener)::build);
            for (int key = 0; key < Journal.MANY_KEYS; key++) {
                consumer.subscribeLite("key-" + key);
            }
        } else {
            retry(PROVIDER.newPushConsumerBuilder()
                .setClientConfiguration(configuration)
                .setConsumerGroup(topic)
                .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
                .setMessageListener(listener)::build);
        }
        Producer producer = retry(PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic)::build);
        journal.produce(topic, (key, body) -> {
            MessageBuilder message = PROVIDER.newMessageBuilder().setTopic(topic).setBody(body);
            if (lite) {
                message.setLiteTopic("key-" + key);
            } else if (topic.endsWith("-fifo") || topic.endsWith("-keyed")) {
                message.setMessageGroup("key-" + key);
            }
            producer.send(message.build());
        });
    }

    /** On a busy host, a new JVM can need more than the default request timeout for its first TLS handshake. */
    static <T> T retry(Callable<T> start) throws Exception {
        for (int attempt = 1; ; attempt++) {
            try {
                return start.call();
            } catch (IllegalStateException e) {
                if (attempt == START_ATTEMPTS) {
                    throw e;
                }
            }
        }
    }
}

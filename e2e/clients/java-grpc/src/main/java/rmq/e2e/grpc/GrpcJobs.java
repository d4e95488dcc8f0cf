package rmq.e2e.grpc;

import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientConfigurationBuilder;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.PushConsumerBuilder;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.ProducerBuilder;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import rmq.e2e.jobs.Job;

/**
 * The runner's jobs by the gRPC client with every setting at its default.
 *
 * <pre>GrpcJobs JOURNAL</pre>
 */
public final class GrpcJobs {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    /** Where a body of {@code fixtures/wire.rs} has its number. */
    private static final int NUMBER_AT = 8;

    private GrpcJobs() {
    }

    public static void main(String[] args) throws IOException {
        Job.serve(args[0], job -> {
            ClientConfigurationBuilder builder = ClientConfiguration.newBuilder().setEndpoints(job.address());
            if (job.user() != null) {
                builder.setCredentialProvider(new StaticSessionCredentialsProvider(job.user(), job.password()));
            }
            if (job.kind().equals("send")) {
                send(job, builder.build());
            } else if (job.kind().equals("lite")) {
                consumeLite(job, builder.build());
            } else if (job.kind().equals("wildcard")) {
                consumeEveryLiteTopic(job, builder.build());
            } else if (job.kind().equals("simple")) {
                joinWithoutReceiving(job, builder.build());
            } else {
                consume(job, builder.build());
            }
        });
    }

    private static void send(Job job, ClientConfiguration configuration) throws Exception {
        boolean isTransactional = job.more().contains("transaction");
        ProducerBuilder builder = PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(job.topic());
        if (isTransactional) {
            builder.setTransactionChecker(message -> Job.Decision.of(bodyOf(message)) == Job.Decision.ROLL_BACK
                ? TransactionResolution.ROLLBACK : TransactionResolution.COMMIT);
        }
        Producer producer = GrpcLoad.retry(builder::build);
        job.stopsBy(producer);
        job.produce(body -> {
            MessageBuilder message = PROVIDER.newMessageBuilder().setTopic(job.topic()).setBody(body);
            job.option("lite").ifPresent(message::setLiteTopic);
            job.option("delay").map(Long::parseLong)
                .ifPresent(seconds -> message.setDeliveryTimestamp(System.currentTimeMillis() + seconds * 1000));
            if (job.more().contains("ordered")) {
                message.setMessageGroup(Thread.currentThread().getName());
            }
            if (isTransactional) {
                sendInTransaction(producer, message.build(), Job.Decision.of(body));
            } else {
                producer.send(message.build());
            }
        });
    }

    private static void sendInTransaction(Producer producer, Message message, Job.Decision decision) throws ClientException {
        Transaction transaction = producer.beginTransaction();
        producer.send(message, transaction);
        if (decision == Job.Decision.COMMIT) {
            transaction.commit();
        } else if (decision == Job.Decision.ROLL_BACK) {
            transaction.rollback();
        }
    }

    private static byte[] bodyOf(MessageView message) {
        byte[] body = new byte[message.getBody().remaining()];
        message.getBody().duplicate().get(body);
        return body;
    }

    private static void joinWithoutReceiving(Job job, ClientConfiguration configuration) throws Exception {
        GrpcLoad.retry(PROVIDER.newSimpleConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(job.name())
            .setAwaitDuration(Duration.ofSeconds(10))
            .setSubscriptionExpressions(Map.of(job.topic(), FilterExpression.SUB_ALL))::build);
    }

    /** Subscribes to each lite topic once, and never again. */
    private static void consumeLite(Job job, ClientConfiguration configuration) throws Exception {
        LitePushConsumer consumer = GrpcLoad.retry(PROVIDER.newLitePushConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(job.name())
            .bindTopic(job.topic())
            .setMessageListener(message -> {
                job.write("done", message.getLiteTopic().orElse("") + "/" + message.getBody().getLong(NUMBER_AT));
                return ConsumeResult.SUCCESS;
            })::build);
        for (String liteTopic : job.more()) {
            consumer.subscribeLite(liteTopic);
        }
        job.write("began", "");
    }

    /** The consumer group's settings decide the order and the number of retries. */
    private static void consume(Job job, ClientConfiguration configuration) throws Exception {
        PushConsumerBuilder consumer = PROVIDER.newPushConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(job.name())
            .setSubscriptionExpressions(Map.of(job.topic(), new FilterExpression(job.option("tags").orElse("*"))))
            .setMessageListener(listener(job));
        job.write("began", "");
        job.stopsBy(GrpcLoad.retry(consumer::build));
    }

    private static void consumeEveryLiteTopic(Job job, ClientConfiguration configuration) throws Exception {
        job.write("began", "");
        job.stopsBy(GrpcLoad.retry(PROVIDER.newLitePushConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(job.name())
            .bindTopic(job.topic())
            .setMessageListener(listener(job))::build));
    }

    private static MessageListener listener(Job job) {
        return message -> job.consume(bodyOf(message), message.getDeliveryAttempt() <= 1) ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE;
    }
}

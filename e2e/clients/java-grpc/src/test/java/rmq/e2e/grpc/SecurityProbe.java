package rmq.e2e.grpc;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientConfigurationBuilder;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;

/** The gRPC client with credentials. {@code e2e/src/suite/security/probe.rs} describes the arguments and the output. */
public final class SecurityProbe {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();

    private SecurityProbe() {
    }

    private interface Step {
        void run() throws Exception;
    }

    public static void main(String[] arguments) {
        for (String attempt : arguments) {
            String[] parts = attempt.split(",", -1);
            ClientConfigurationBuilder builder = ClientConfiguration.newBuilder()
                .setEndpoints(parts[1]).enableSsl(parts[2].equals("tls"));
            if (!parts[3].isEmpty()) {
                builder.setCredentialProvider(new StaticSessionCredentialsProvider(parts[3], parts[4]));
            }
            report(parts[0] + " send", () -> send(builder.build(), parts[0]));
            report(parts[0] + " receive", () -> receive(builder.build(), parts[0]));
        }
        Runtime.getRuntime().halt(0);
    }

    private static void send(ClientConfiguration configuration, String name) throws Exception {
        PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(name).build()
            .send(PROVIDER.newMessageBuilder().setTopic(name).setBody("probe".getBytes(StandardCharsets.UTF_8)).build());
    }

    private static void receive(ClientConfiguration configuration, String name) throws Exception {
        SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup(name).setAwaitDuration(Duration.ofSeconds(10))
            .setSubscriptionExpressions(Map.of(name, FilterExpression.SUB_ALL)).build();
        consumer.ack(consumer.receive(1, Duration.ofMinutes(1)).get(0));
    }

    private static void report(String what, Step step) {
        String outcome = "ok";
        try {
            step.run();
        } catch (Exception failure) {
            Throwable root = failure;
            while (root.getCause() != null) {
                root = root.getCause();
            }
            outcome = root.toString().replace('\n', ' ');
        }
        System.out.println("RESULT " + what + " " + outcome);
    }
}

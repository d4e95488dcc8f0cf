package rmq.e2e.load;

import java.time.Duration;
import java.util.Scanner;

/**
 * Sends and consumes at the same time, through the official client of RocketMQ or Kafka.
 *
 * <p>The argument is {@code rocketmq}, {@code grpc} or {@code kafka}; see also {@link Settings}. Each line of input is a run: its
 * length in milliseconds, and messages per second or 0 for the highest rate. It is answered with a line of JSON.
 * {@code e2e/peers/nats/production} does the same for NATS.
 */
public final class ProductionLoad {
    private volatile Run current = new Run(0);

    private ProductionLoad() {
    }

    public static void main(String[] arguments) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        try {
            new ProductionLoad().serve(arguments[0], Settings.fromEnvironment());
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
        // The clients' threads would keep the process alive.
        System.exit(0);
    }

    private void serve(String system, Settings settings) throws Exception {
        Client client = switch (system) {
            case "rocketmq" -> new RocketMqClient(settings, body -> current.received(body));
            case "grpc" -> new GrpcClient(settings, body -> current.received(body));
            case "kafka" -> new KafkaClient(settings, body -> current.received(body));
            default -> throw new IllegalArgumentException("unknown system: " + system);
        };
        // A few messages open the connections, which a cold JVM would not manage in time under load.
        current.perform(client, Duration.ofSeconds(1), 10);
        System.out.println("ready");
        try (Scanner input = new Scanner(System.in)) {
            for (int number = 1; input.hasNextLong(); number++) {
                current = new Run(number);
                System.out.println(current.perform(client, Duration.ofMillis(input.nextLong()), input.nextLong()));
            }
        }
    }
}

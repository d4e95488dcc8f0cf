package rmq.e2e.steady;

import java.io.FileNotFoundException;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * Paces a steady load and records each send and delivery as a line, in the format that the runner's
 * {@code unnoticed/journal.rs} reads. It uses no client class, so that every Java client can share it.
 */
public final class Journal {
    /** The keys of a topic whose name ends in {@code -keyed}. */
    public static final int MANY_KEYS = 1000;
    /** Every second message of such a topic has one of these, so that a short backlog can be overtaken too. */
    private static final int HOT_KEYS = 16;
    private static final Duration KEYED_PACE = Duration.ofMillis(20);
    private static final int KEYS = 8;
    private static final Duration PACE = Duration.ofMillis(50);
    /** Replaces {@link #PACE} while the file {@code gentle} exists. */
    private static final Duration GENTLE_PACE = Duration.ofMillis(150);
    /** Long enough for two consumers that own one queue to be seen working at the same time. */
    private static final Duration WORK = Duration.ofMillis(5);
    /** Ends a load whose runner has died. */
    private static final Duration LIFETIME = Duration.ofMinutes(30);

    private final PrintStream out;
    private final Path until;

    /** One synchronous send, which throws unless the message was acknowledged. */
    @FunctionalInterface
    public interface Sender {
        void send(int key, byte[] body) throws Exception;
    }

    /** Producers stop when the file {@code until} exists. Each waits while {@code pause-TOPIC} exists beside it. */
    public Journal(String file, String until) throws FileNotFoundException {
        this.out = new PrintStream(new FileOutputStream(file, true), true);
        this.until = Path.of(until);
    }

    /** Starts a thread that sends numbered messages. It never repeats a send that failed. */
    public void produce(String topic, Sender sender) {
        boolean keyed = topic.endsWith("-keyed");
        new Thread(() -> {
            for (long number = 0; !Files.exists(until); number++) {
                while (Files.exists(until.resolveSibling("pause-" + topic))) {
                    LockSupport.parkNanos(PACE.toNanos());
                }
                int key = (int) (keyed ? number / 2 % (number % 2 == 0 ? HOT_KEYS : MANY_KEYS) : number % KEYS);
                long began = now();
                String error = "";
                try {
                    sender.send(key, Long.toString(number).getBytes());
                } catch (Exception e) {
                    error = (e + (e.getCause() == null ? "" : ": " + e.getCause())).replaceAll("\\s+", " ");
                }
                write("sent", topic, number, key, began, now(), error);
                LockSupport.parkNanos((keyed ? KEYED_PACE : pace()).toNanos());
            }
            write("stopped", topic);
        }).start();
    }

    /** Handles one delivery. That of a keyed topic does not end while the file {@code crawl} exists. */
    public void consume(String topic, int consumer, int queue, byte[] body) {
        long began = now();
        while (topic.endsWith("-keyed") && Files.exists(until.resolveSibling("crawl"))) {
            LockSupport.parkNanos(Duration.ofSeconds(1).toNanos());
        }
        LockSupport.parkNanos(WORK.toNanos());
        write("handled", topic, new String(body), queue, began, now(), consumer);
    }

    /** Keeps the consumers running until the runner ends the process. */
    public void awaitEnd() throws InterruptedException {
        Thread.currentThread().join(LIFETIME.toMillis());
        Runtime.getRuntime().halt(1);
    }

    private Duration pace() {
        return Files.exists(until.resolveSibling("gentle")) ? GENTLE_PACE : PACE;
    }

    private void write(Object... fields) {
        out.println(String.join("\t", java.util.Arrays.stream(fields).map(String::valueOf).toList()));
    }

    private static long now() {
        return ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now());
    }
}

package rmq.e2e.jobs;

import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;

/**
 * One line of the runner's orders, whose format and journal {@code fixtures/jobs.rs} describes. It uses no client
 * class, so that both Java clients can share it. {@code user} is null for a job without credentials.
 */
public record Job(String kind, String name, String address, String topic, String user, String password, List<String> more) {
    private static final int THREADS = 4;
    private static final int BODY_BYTES = 1000;
    private static final Duration CRAWL = Duration.ofMillis(500);

    /** The clients of each job name, oldest first. Only the thread that reads the orders uses it. */
    private static final Map<String, Deque<AutoCloseable>> CLIENTS = new HashMap<>();

    private static volatile long gate = Long.MAX_VALUE;
    private static volatile PrintStream journal;

    /** Starts a job's client. */
    @FunctionalInterface
    public interface Starter {
        void start(Job job) throws Exception;
    }

    /** One synchronous send, which throws unless the message was acknowledged. */
    @FunctionalInterface
    public interface Sender {
        void send(byte[] body) throws Exception;
    }

    /** Starts a job for each line of standard input, and ends the process with that input. */
    public static void serve(String file, Starter starter) throws IOException {
        journal = new PrintStream(new FileOutputStream(file, true), true);
        System.out.println("started");
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            List<String> words = List.of(line.split(" "));
            if (words.get(0).equals("gate")) {
                gate = Long.parseLong(words.get(1));
                return;
            }
            if (words.get(0).equals("stop")) {
                stop(words.get(1), Integer.parseInt(words.get(2)));
                return;
            }
            String user = words.get(4).equals("-") ? null : words.get(4);
            Job job = new Job(words.get(0), words.get(1), words.get(2), words.get(3), user, words.get(5),
                words.subList(6, words.size()));
            try {
                starter.start(job);
            } catch (Exception e) {
                job.fail(e);
            }
        });
        Runtime.getRuntime().halt(0);
    }

    /** Lets a later order stop this job's client. */
    public void stopsBy(AutoCloseable client) {
        CLIENTS.computeIfAbsent(name, key -> new ArrayDeque<>()).add(client);
    }

    private static void stop(String name, int kept) {
        Deque<AutoCloseable> clients = CLIENTS.getOrDefault(name, new ArrayDeque<>());
        while (clients.size() > kept) {
            AutoCloseable client = clients.remove();
            // A client may wait for its servers, which must not hold up the next order.
            new Thread(() -> {
                try {
                    client.close();
                } catch (Exception e) {
                    e.printStackTrace();
                }
            }).start();
        }
        if (clients.isEmpty()) {
            CLIENTS.remove(name);
        }
    }

    /** What a transaction's producer decides, which the label of its message says. */
    public enum Decision {
        COMMIT, ROLL_BACK, COMMIT_WHEN_ASKED;

        public static Decision of(byte[] body) {
            String label = labelOf(body);
            if (label.startsWith("rollback")) {
                return ROLL_BACK;
            }
            return label.startsWith("open") ? COMMIT_WHEN_ASKED : COMMIT;
        }
    }

    public static String labelOf(byte[] body) {
        return new String(body, 0, Math.min(body.length, 32)).split("\\.")[0];
    }

    /** Sends from a few threads, and never repeats a send that failed. */
    public void produce(Sender sender) {
        AtomicInteger left = new AtomicInteger(Integer.parseInt(more.get(0)));
        long pause = Duration.ofSeconds(THREADS).toNanos() / Long.parseLong(more.get(1));
        write("began", "");
        for (int thread = 0; thread < THREADS; thread++) {
            new Thread(() -> {
                for (int number = left.getAndDecrement(); number > 0; number = left.getAndDecrement()) {
                    long next = System.nanoTime() + pause;
                    try {
                        String label = label(number);
                        sender.send(body(label));
                        write("done", label);
                    } catch (Exception e) {
                        fail(e);
                    }
                    LockSupport.parkNanos(next - System.nanoTime());
                }
            }).start();
        }
    }

    private String label(int number) {
        return option("labels").map(list -> list.split(",")).map(all -> all[number % all.length] + number).orElse("");
    }

    public static byte[] body(String label) {
        String start = label.isEmpty() ? "" : label + ".";
        return (start + "x".repeat(BODY_BYTES - start.length())).getBytes(StandardCharsets.US_ASCII);
    }

    /** The value of the option {@code KEY=VALUE}. */
    public Optional<String> option(String key) {
        return more.stream().filter(word -> word.startsWith(key + "=")).map(word -> word.substring(key.length() + 1)).findFirst();
    }

    /** Handles one delivery, and returns whether it succeeds. */
    public boolean consume(byte[] body, boolean isFirstAttempt) {
        String label = labelOf(body);
        while (option("blocks").filter(label::startsWith).isPresent()) {
            LockSupport.park();
        }
        option("seconds").ifPresent(seconds -> LockSupport.parkNanos(Duration.ofSeconds(Long.parseLong(seconds)).toNanos()));
        boolean fails = option("fails").filter(label::startsWith).isPresent();
        boolean failsOnce = kind.startsWith("retry") || option("declines").filter(label::startsWith).isPresent();
        if (fails || kind.equals("reject") || failsOnce && isFirstAttempt) {
            write("declined", label);
            return false;
        }
        if (gate != Long.MAX_VALUE && Long.parseLong(label.split("/")[1]) >= gate) {
            LockSupport.parkNanos(CRAWL.toNanos());
        }
        write("done", label);
        return true;
    }

    public void write(String event, String text) {
        journal.println(String.join("\t", name, event, Long.toString(System.currentTimeMillis()), text.replaceAll("\\s+", " ")));
    }

    private void fail(Exception error) {
        StringBuilder text = new StringBuilder();
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            text.append(cause).append(' ');
        }
        write("error", text.toString());
    }
}

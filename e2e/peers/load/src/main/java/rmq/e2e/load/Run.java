package rmq.e2e.load;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.BitSet;
import java.util.Locale;
import java.util.Random;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.LongStream;

/**
 * One run of a load, and the account of its messages.
 *
 * <p>A body starts with the run's number, the message's number and the time at which it was due. Latency counts from
 * that time, so a stall is charged to every message that it delays.
 */
final class Run {
    /** A wake-up for each message would take CPU from the servers. */
    private static final long PAUSE_MIN_NANOS = 200_000;
    private static final Duration PATIENCE = Duration.ofSeconds(30);
    private static final byte[] BODY = new byte[1024];

    static {
        new Random(1).nextBytes(BODY);
    }

    private final int number;
    private final BitSet acknowledged = new BitSet();
    private final BitSet consumed = new BitSet();
    private final LongStream.Builder deliveryMicros = LongStream.builder();
    private final LongStream.Builder sendMicros = LongStream.builder();
    private int sent;
    private int complete;
    private int failed;
    private boolean isOver;

    Run(int number) {
        this.number = number;
    }

    /** A rate of 0 sends whenever the window has room. Returns the report. */
    String perform(Client client, Duration duration, long rate) throws Exception {
        long start = System.nanoTime();
        long end = start + duration.toNanos();
        for (int index = 0; awaitOpenAtMost(client.window() - 1); index++) {
            long now = System.nanoTime();
            long due = rate == 0 ? now : start + index * 1_000_000_000L / rate;
            // A system that has fallen far behind is not made to work off its whole schedule.
            if (due >= end || now >= end + duration.toNanos()) {
                break;
            }
            for (; now < due; now = System.nanoTime()) {
                LockSupport.parkNanos(Math.max(due - now, PAUSE_MIN_NANOS));
            }
            send(client, index, due);
        }
        awaitOpenAtMost(0);
        return report((System.nanoTime() - start) / 1e9);
    }

    private void send(Client client, int index, long due) throws Exception {
        synchronized (this) {
            sent++;
        }
        byte[] body = ByteBuffer.wrap(BODY.clone()).putInt(number).putInt(index).putLong(due).array();
        client.send(body, error -> answered(index, due, error));
    }

    private synchronized void answered(int index, long due, Throwable error) {
        if (isOver) {
            return;
        }
        if (error == null) {
            sendMicros.add((System.nanoTime() - due) / 1000);
            acknowledged.set(index);
            complete += consumed.get(index) ? 1 : 0;
        } else if (failed++ == 0) {
            error.printStackTrace();
        }
        notifyAll();
    }

    /** A message of an earlier run, a repeated one and a truncated one do not count. */
    synchronized void received(byte[] body) {
        ByteBuffer fields = ByteBuffer.wrap(body);
        if (isOver || body.length != BODY.length || fields.getInt() != number) {
            return;
        }
        int index = fields.getInt();
        if (!consumed.get(index)) {
            consumed.set(index);
            deliveryMicros.add((System.nanoTime() - fields.getLong()) / 1000);
            complete += acknowledged.get(index) ? 1 : 0;
            notifyAll();
        }
    }

    /** Returns false if the wait was in vain. */
    private synchronized boolean awaitOpenAtMost(int limit) throws InterruptedException {
        long deadline = System.nanoTime() + PATIENCE.toNanos();
        while (sent - complete - failed > limit) {
            long left = deadline - System.nanoTime();
            if (left <= 0) {
                return false;
            }
            TimeUnit.NANOSECONDS.timedWait(this, left);
        }
        return true;
    }

    private synchronized String report(double seconds) {
        isOver = true;
        String latencies = field("latency_micros", deliveryMicros) + field("send_micros", sendMicros);
        return String.format(Locale.ROOT, "{\"seconds\":%f,\"messages\":%d,\"unanswered\":%d,\"unconsumed\":%d%s}",
            seconds, complete, sent - acknowledged.cardinality(), acknowledged.cardinality() - complete, latencies);
    }

    private static String field(String name, LongStream.Builder micros) {
        long[] sorted = micros.build().sorted().toArray();
        int count = sorted.length;
        return count == 0 ? "" : String.format(Locale.ROOT, ",\"%s\":{\"p50\":%d,\"p99\":%d,\"p999\":%d,\"max\":%d}", name,
            sorted[count / 2], sorted[(int) (count * 0.99)], sorted[(int) (count * 0.999)], sorted[count - 1]);
    }
}

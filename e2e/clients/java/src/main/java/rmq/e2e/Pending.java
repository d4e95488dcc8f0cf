package rmq.e2e;

import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.UnaryOperator;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageConst;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageRequestMode;

/**
 * Messages that a broker holds back: delayed and timer messages, transactions and pops. One cluster is left with some
 * of each pending, and a cluster that was restored from it must deliver them.
 *
 * <p>A body is {@code KIND DUE NUMBER}, and the ledger has the body of each message that is owed. The producers have
 * their default settings.
 */
final class Pending {
    private static final String TOPIC = "pending";
    /** The topic and the group. */
    private static final String POPPED = "pending-pop";
    private static final int QUEUES = 4;
    private static final String LATE = "late-";
    private static final String OPEN = LATE + "transaction";
    private static final String HELD = "held";
    private static final long PAUSE_NANOS = TimeUnit.MILLISECONDS.toNanos(200);
    /** The delay of level 4. Each further level is at least as much longer. */
    private static final long LATE_MILLIS = 30_000;
    private static final int LATE_LEVEL = 4;

    private final String namesrv;
    private final Path ledger;
    private final int patience;
    private final Duration limit;
    private final Clients clients;
    private final List<String> owed = new ArrayList<>();
    private final Map<String, MessageExt> popped = new ConcurrentHashMap<>();
    private int number;

    private Pending(UnaryOperator<String> option) {
        namesrv = option.apply("namesrv");
        ledger = Path.of(option.apply("ledger"));
        patience = Integer.parseInt(option.apply("patience"));
        limit = Duration.ofMinutes(2L * patience);
        clients = Clients.withDefaultRoutes(namesrv);
    }

    /** Ends the process, because the clients' threads would keep it alive after a failure. */
    static void run(String verb, UnaryOperator<String> option) {
        try {
            Pending pending = new Pending(option);
            if (verb.equals("leave")) {
                pending.leave(Path.of(option.apply("until")));
            } else {
                pending.collect(Long.parseLong(option.apply("lost")));
            }
        } catch (Exception | AssertionError e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0);
    }

    private void leave(Path until) throws Exception {
        Topology topology = new Topology(clients);
        topology.createTopic(TOPIC, QUEUES);
        topology.createTopic(POPPED, 1);
        clients.admin().setMessageRequestMode(topology.brokerAddr(), POPPED, POPPED, MessageRequestMode.POP, 8, 10_000);
        DefaultMQProducer producer = new DefaultMQProducer("pending-producer");
        producer.setNamesrvAddr(namesrv);
        producer.start();
        TransactionMQProducer transactions = transactions(LocalTransactionState.UNKNOW);
        pop(true);
        sendAndAwaitPop(producer, "acknowledged");
        System.out.println("started");
        while (!Files.exists(until)) {
            try {
                sendDelayed(producer, "", 1, 1000);
                transact(transactions, "commit");
                transact(transactions, "rollback");
            } catch (Exception e) {
                // A send that failed may arrive or not.
                System.err.println(e);
            }
            LockSupport.parkNanos(PAUSE_NANOS);
        }
        sendAndAwaitPop(producer, HELD);
        sendDelayed(producer, LATE, LATE_LEVEL + patience - 1, LATE_MILLIS * patience);
        transact(transactions, OPEN);
        Files.write(ledger, owed);
        System.out.println("left");
    }

    private void sendAndAwaitPop(DefaultMQProducer producer, String body) throws Exception {
        producer.send(new Message(POPPED, body.getBytes(StandardCharsets.UTF_8)));
        Await.until(limit, "the pop of " + body, () -> popped.containsKey(body));
    }

    private void sendDelayed(DefaultMQProducer producer, String prefix, int level, long millis) throws Exception {
        long due = System.currentTimeMillis() + millis;
        Message delayed = message(prefix + "delayed", due);
        delayed.setDelayTimeLevel(level);
        owe(delayed, producer.send(delayed));
        Message timer = message(prefix + "timer", due);
        timer.setDeliverTimeMs(due);
        owe(timer, producer.send(timer));
    }

    private void transact(TransactionMQProducer producer, String kind) throws Exception {
        Message message = message(kind, 0);
        SendResult result = producer.sendMessageInTransaction(message, null);
        if (!kind.equals("rollback")) {
            owe(message, result);
        }
    }

    private Message message(String kind, long due) {
        return new Message(TOPIC, (kind + " " + due + " " + number++).getBytes(StandardCharsets.UTF_8));
    }

    private void owe(Message message, SendResult result) {
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException("the send's status is " + result.getSendStatus());
        }
        owed.add(text(message));
    }

    private void collect(long lostAt) throws Exception {
        Set<String> missing = new HashSet<>(Files.readAllLines(ledger));
        int count = missing.size();
        transactions(LocalTransactionState.COMMIT_MESSAGE);
        pop(false);
        DefaultLitePullConsumer reader = clients.newLitePullConsumer("pending-reader");
        // A queue that is read to its end holds a thread in a long poll.
        reader.setPullThreadNums(QUEUES);
        reader.subscribe(TOPIC, "*");
        reader.start();
        Await.until(limit, "every message that is owed", () -> {
            for (List<MessageExt> batch = reader.poll(100); !batch.isEmpty(); batch = reader.poll(100)) {
                for (MessageExt message : batch) {
                    check(message, lostAt);
                    missing.remove(text(message));
                }
            }
            if (!missing.isEmpty()) {
                throw new IllegalStateException("missing: " + missing.stream().limit(10).toList());
            }
            return true;
        });
        Await.until(limit, "the pop that was not acknowledged", () -> popped.containsKey(HELD));
        require(popped.size() == 1, "an acknowledged pop came again: " + popped.keySet());
        require(popped.get(HELD).getProperty(MessageConst.PROPERTY_POP_CK) != null, "the group no longer pops");
        System.out.println(count + " delayed, timer and transactional messages and the unacknowledged pop arrived");
    }

    private static void check(MessageExt message, long lostAt) {
        String body = text(message);
        long stored = message.getStoreTimestamp();
        require(!body.startsWith("rollback"), body + " was delivered");
        require(stored >= Long.parseLong(body.split(" ")[1]), body + " was delivered at " + stored);
        require(!body.startsWith(LATE) || stored > lostAt, body + " was no longer pending when the cluster was lost");
    }

    private static void require(boolean holds, String failure) {
        if (!holds) {
            throw new AssertionError(failure);
        }
    }

    /** A producer that gives this state for the open transaction. */
    private TransactionMQProducer transactions(LocalTransactionState ofOpen) throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer("pending-transactions", List.of(TOPIC));
        producer.setNamesrvAddr(namesrv);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                if (text(message).startsWith(OPEN)) {
                    return ofOpen;
                }
                return text(message).startsWith("commit") ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return executeLocalTransaction(message, null);
            }
        });
        producer.start();
        return producer;
    }

    private void pop(boolean holds) throws Exception {
        DefaultMQPushConsumer consumer = clients.newPushConsumer(POPPED);
        consumer.setClientRebalance(false);
        consumer.setPopInvisibleTime(Math.min(LATE_MILLIS * patience, 300_000));
        consumer.subscribe(POPPED, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> popped.put(text(message), message));
            while (holds && popped.containsKey(HELD)) {
                LockSupport.park();
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }

    private static String text(Message message) {
        return new String(message.getBody(), StandardCharsets.UTF_8);
    }
}

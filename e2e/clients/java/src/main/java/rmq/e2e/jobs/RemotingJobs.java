package rmq.e2e.jobs;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/**
 * The runner's jobs by the remoting client with every setting at its default, and by mqadmin.
 *
 * <pre>RemotingJobs JOURNAL</pre>
 */
public final class RemotingJobs {
    private static final int ONE_SECOND = 1;
    private static final int DEAD_LETTER = -1;

    private RemotingJobs() {
    }

    /** Gives each run commands of its own: they keep state between two runs in one JVM. */
    private static final class Startup extends MQAdminStartup {
        static void run(String[] arguments, RPCHook signer) {
            SUB_COMMANDS.clear();
            main0(arguments, signer);
        }
    }

    public static void main(String[] args) throws IOException {
        Job.serve(args[0], job -> {
            switch (job.kind()) {
                case "send" -> send(job);
                case "mqadmin" -> mqadmin(job);
                default -> consume(job);
            }
        });
    }

    private static RPCHook signer(Job job) {
        return job.user() == null ? null : new AclClientRPCHook(new SessionCredentials(job.user(), job.password()));
    }

    private static void send(Job job) throws MQClientException {
        boolean isTransactional = job.more().contains("transaction");
        DefaultMQProducer producer = isTransactional ? transactional(job) : new DefaultMQProducer(job.name(), signer(job));
        producer.setNamesrvAddr(job.address());
        producer.start();
        job.stopsBy(producer::shutdown);
        job.produce(body -> {
            Message message = new Message(job.topic(), body);
            job.option("level").map(Integer::parseInt).ifPresent(message::setDelayTimeLevel);
            job.option("delay").map(Long::parseLong).ifPresent(message::setDelayTimeSec);
            if (isTransactional) {
                check(producer.sendMessageInTransaction(message, null));
            } else if (job.more().contains("ordered")) {
                check(producer.send(message, new SelectMessageQueueByHash(), Thread.currentThread().getName()));
            } else if (job.more().contains("batch")) {
                String second = Job.labelOf(body) + "b";
                check(producer.send(List.of(message, new Message(job.topic(), Job.body(second)))));
                job.write("done", second);
            } else {
                check(producer.send(message));
            }
        });
    }

    private static void check(SendResult result) {
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException("the send's status is " + result.getSendStatus());
        }
    }

    private static TransactionMQProducer transactional(Job job) {
        TransactionMQProducer producer = new TransactionMQProducer(job.name(), signer(job));
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return switch (Job.Decision.of(message.getBody())) {
                    case COMMIT -> LocalTransactionState.COMMIT_MESSAGE;
                    case ROLL_BACK -> LocalTransactionState.ROLLBACK_MESSAGE;
                    case COMMIT_WHEN_ASKED -> LocalTransactionState.UNKNOW;
                };
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                boolean rollsBack = Job.Decision.of(message.getBody()) == Job.Decision.ROLL_BACK;
                return rollsBack ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        return producer;
    }

    private static void consume(Job job) throws MQClientException {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(signer(job));
        consumer.setConsumerGroup(job.name());
        consumer.setNamesrvAddr(job.address());
        consumer.subscribe(job.topic(), job.option("tags").orElse("*"));
        job.option("instance").ifPresent(consumer::setInstanceName);
        if (job.kind().equals("broadcast")) {
            consumer.setMessageModel(MessageModel.BROADCASTING);
        }
        consumer.setClientRebalance(!job.kind().endsWith("pop"));
        // By default a listener gets one message at a time.
        if (job.kind().equals("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                boolean succeeds = job.consume(messages.get(0).getBody(), true);
                return succeeds ? ConsumeOrderlyStatus.SUCCESS : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                MessageExt message = messages.get(0);
                int attempt = message.getReconsumeTimes() + 1;
                boolean isLast = job.option("attempts").filter(limit -> attempt >= Integer.parseInt(limit)).isPresent();
                context.setDelayLevelWhenNextConsume(isLast || job.kind().equals("reject") ? DEAD_LETTER : ONE_SECOND);
                boolean succeeds = job.consume(message.getBody(), message.getReconsumeTimes() == 0);
                return succeeds ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER;
            });
        }
        job.write("began", "");
        consumer.start();
        job.stopsBy(consumer::shutdown);
        repeatFirstHeartbeat(consumer);
    }

    /**
     * A consumer that gets its queues while it starts can fail to announce its new subscription, because its first
     * heartbeat holds the lock. It would then be refused until the next heartbeat, half a minute later.
     */
    @SuppressWarnings("deprecation")
    private static void repeatFirstHeartbeat(DefaultMQPushConsumer consumer) {
        for (int seconds : new int[] {1, 2, 4, 8}) {
            CompletableFuture.delayedExecutor(seconds, TimeUnit.SECONDS)
                .execute(consumer.getDefaultMQPushConsumerImpl().getmQClientFactory()::sendHeartbeatToAllBrokerWithLock);
        }
    }

    /** Reports what mqadmin printed, which is all that shows whether it succeeded. */
    private static void mqadmin(Job job) {
        PrintStream out = System.out;
        PrintStream err = System.err;
        ByteArrayOutputStream captured = new ByteArrayOutputStream();
        System.setOut(new PrintStream(captured, true));
        System.setErr(System.out);
        try {
            Startup.run(Stream.concat(job.more().stream(), Stream.of("-n", job.address())).toArray(String[]::new), signer(job));
        } finally {
            System.setOut(out);
            System.setErr(err);
        }
        job.write("done", captured.toString());
    }
}

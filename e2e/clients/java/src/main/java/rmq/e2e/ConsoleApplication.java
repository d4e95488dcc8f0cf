package rmq.e2e;

import com.alibaba.fastjson2.JSON;
import com.alibaba.fastjson2.JSONObject;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * The application that the console's browser tests look at. It reads one JSON command per line, prints one JSON
 * response for each, and exits when its input ends.
 */
public final class ConsoleApplication {
    private final Clients clients;
    private final DefaultMQProducer producer;
    private final Map<String, Queue<Object>> received = new ConcurrentHashMap<>();
    private final Map<String, Boolean> rejecting = new ConcurrentHashMap<>();

    private ConsoleApplication(String namesrv) throws Exception {
        clients = new Clients(namesrv);
        producer = clients.producer("checkout");
    }

    public static void main(String[] args) {
        try (BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            ConsoleApplication application = new ConsoleApplication(args[0]);
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                System.out.println(JSON.toJSONString(Map.of("result", application.run(JSON.parseObject(line)))));
            }
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    private Object run(JSONObject command) throws Exception {
        String group = command.getString("group");
        return switch (command.getString("verb")) {
            case "send" -> send(command);
            case "begin" -> begin(group, command.getString("topic"));
            case "push" -> push(group, command);
            case "ordered" -> ordered(group, command);
            case "pull" -> pull(group, command);
            case "accept" -> rejecting.put(group, false);
            case "received" -> List.copyOf(received.get(group));
            default -> throw new IllegalArgumentException("unknown command: " + command);
        };
    }

    private Object send(JSONObject command) throws Exception {
        byte[] body = Base64.getDecoder().decode(command.getString("body"));
        Message message =
                new Message(command.getString("topic"), command.getString("tag"), command.getString("key"), body);
        command.getJSONObject("properties").forEach((name, value) -> message.putUserProperty(name, (String) value));
        SendResult result = producer.send(message);
        return Map.of("uniqueId", result.getMsgId(), "offsetId", result.getOffsetMsgId());
    }

    /** Begins a transaction that is never decided. */
    private String begin(String group, String topic) throws Exception {
        TransactionMQProducer undecided = new TransactionMQProducer(group);
        undecided.setNamesrvAddr(clients.namesrv());
        undecided.setSendMsgTimeout(producer.getSendMsgTimeout());
        undecided.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.UNKNOW;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.UNKNOW;
            }
        });
        undecided.start();
        return undecided.sendMessageInTransaction(new Message(topic, new byte[] {1}), null).getMsgId();
    }

    /** Starts a push consumer. While it rejects, each message becomes a dead letter without a retry. */
    private String push(String group, JSONObject command) throws Exception {
        received.put(group, new ConcurrentLinkedQueue<>());
        rejecting.put(group, command.getBooleanValue("reject"));
        DefaultMQPushConsumer consumer = clients.newPushConsumer(group);
        if (command.containsKey("instance")) {
            consumer.setInstanceName(command.getString("instance"));
        }
        consumer.setEnableTrace(command.getBooleanValue("trace"));
        consumer.subscribe(command.getString("topic"), "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            if (rejecting.get(group)) {
                context.setDelayLevelWhenNextConsume(-1);
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            for (MessageExt message : messages) {
                String body = new String(message.getBody(), StandardCharsets.UTF_8);
                received.get(group).add(Map.of("body", body, "properties", Map.copyOf(message.getProperties())));
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        return consumer.buildMQClientId();
    }

    /** Starts an ordered consumer that never gets past a message with the body "poison". */
    private String ordered(String group, JSONObject command) throws Exception {
        received.put(group, new ConcurrentLinkedQueue<>());
        DefaultMQPushConsumer consumer = clients.newPushConsumer(group);
        consumer.setPullThresholdForQueue(command.getIntValue("cached"));
        consumer.subscribe(command.getString("topic"), "*");
        consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            String body = new String(messages.get(0).getBody(), StandardCharsets.UTF_8);
            if (body.equals("poison")) {
                return ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
            }
            received.get(group).add(Map.of("body", body));
            return ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
        return consumer.buildMQClientId();
    }

    /** Starts a pull consumer that commits the first messages and then stays connected without polling. */
    private String pull(String group, JSONObject command) throws Exception {
        DefaultLitePullConsumer consumer = clients.newLitePullConsumer(group);
        consumer.setAutoCommit(false);
        consumer.setPullBatchSize(1);
        consumer.subscribe(command.getString("topic"), "*");
        consumer.start();
        int left = command.getIntValue("count");
        while (left > 0) {
            left -= consumer.poll().size();
        }
        consumer.commit();
        consumer.getOffsetStore().persistAll(consumer.assignment());
        return consumer.buildMQClientId();
    }
}

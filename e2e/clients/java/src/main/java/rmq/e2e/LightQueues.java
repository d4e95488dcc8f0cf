package rmq.e2e;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.consumer.AckCallback;
import org.apache.rocketmq.client.consumer.AckResult;
import org.apache.rocketmq.client.consumer.AckStatus;
import org.apache.rocketmq.client.consumer.PopCallback;
import org.apache.rocketmq.client.consumer.PopResult;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.impl.CommunicationMode;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.impl.consumer.PullAPIWrapper;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.constant.ConsumeInitMode;
import org.apache.rocketmq.common.lite.LiteSubscriptionAction;
import org.apache.rocketmq.common.lite.LiteSubscriptionDTO;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.apache.rocketmq.common.message.MessageConst;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.common.sysflag.PullSysFlag;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.remoting.protocol.RequestCode;
import org.apache.rocketmq.remoting.protocol.ResponseCode;
import org.apache.rocketmq.remoting.protocol.body.LiteSubscriptionCtlRequestBody;
import org.apache.rocketmq.remoting.protocol.header.AckMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.ExtraInfoUtil;
import org.apache.rocketmq.remoting.protocol.header.LiteSubscriptionCtlRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.PopLiteMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.PopMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.PullMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.QueryConsumerOffsetRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.UpdateConsumerOffsetRequestHeader;
import org.apache.rocketmq.remoting.protocol.heartbeat.SubscriptionData;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;

/**
 * Light queues as the MQTT gateway uses them, and lite topics as Java's proxy does. Neither has a route, so the
 * requests go through the client's lowest layer, straight to the first master.
 */
@SuppressWarnings("deprecation")
public final class LightQueues {
    private static final String PULL_GROUP = "CID_RMQ_SYS_LMQ_PULL";
    private static final long REQUEST_MS = 30_000;
    private static final long POLL_MS = 15_000;
    private static final long LITE_INVISIBLE_MS = 120_000;

    private final Clients clients;
    private final Topology topology;
    private final DefaultMQProducer producer;
    private final PullAPIWrapper decoder;
    private final MQClientAPIImpl api;
    private final String broker;

    public LightQueues(Clients clients, Topology topology) throws Exception {
        this.clients = clients;
        this.topology = topology;
        producer = clients.producer("GID_LMQ_SEND");
        var consumer = clients.pullConsumer(PULL_GROUP).getDefaultMQPullConsumerImpl();
        decoder = consumer.getPullAPIWrapper();
        api = consumer.getRebalanceImpl().getmQClientFactory().getMQClientAPIImpl();
        broker = topology.brokerAddr();
    }

    /** The bodies of messages that are numbered from {@code first} to just before {@code end}. */
    public static List<String> numbers(int first, int end) {
        return IntStream.range(first, end).mapToObj(String::valueOf).toList();
    }

    public static List<String> bodies(List<MessageExt> messages) {
        return messages.stream().map(message -> new String(message.getBody(), StandardCharsets.UTF_8)).toList();
    }

    /** A record carries its offset in each of its light queues. */
    public static long offsetIn(String queue, MessageExt message) {
        List<String> queues = List.of(message.getProperty(MessageConst.PROPERTY_INNER_MULTI_DISPATCH).split(","));
        return Long.parseLong(message.getProperty(MessageConst.PROPERTY_INNER_MULTI_QUEUE_OFFSET).split(",")[queues.indexOf(queue)]);
    }

    public void send(String topic, String body, String... queues) throws Exception {
        send(topic, body, MessageConst.PROPERTY_INNER_MULTI_DISPATCH, String.join(",", queues));
    }

    public void sendLite(String parent, String liteTopic, String body) throws Exception {
        send(parent, body, MessageConst.PROPERTY_LITE_TOPIC, liteTopic);
    }

    private void send(String topic, String body, String property, String value) throws Exception {
        Message message = new Message(topic, "MQTT_COMMON", body.getBytes(StandardCharsets.UTF_8));
        MessageAccessor.putProperty(message, property, value);
        producer.send(message);
    }

    public long end(String queue) throws Exception {
        return api.getMaxOffset(broker, new MessageQueue(queue, topology.brokerName(), 0), REQUEST_MS);
    }

    public PullResult pull(String queue, long offset) throws Exception {
        PullMessageRequestHeader header = new PullMessageRequestHeader();
        header.setConsumerGroup(PULL_GROUP);
        header.setTopic(queue);
        header.setQueueId(0);
        header.setQueueOffset(offset);
        header.setMaxMsgNums(32);
        header.setSysFlag(PullSysFlag.buildSysFlag(false, false, true, false));
        header.setCommitOffset(0L);
        header.setSuspendTimeoutMillis(POLL_MS);
        header.setSubscription("*");
        header.setSubVersion(0L);
        header.setExpressionType("TAG");
        PullResult raw = api.pullMessage(broker, header, REQUEST_MS, CommunicationMode.SYNC, null);
        return decoder.processPullResult(new MessageQueue(queue, topology.brokerName(), 0), raw, new SubscriptionData());
    }

    public void commit(String group, String queue, long offset) throws Exception {
        UpdateConsumerOffsetRequestHeader header = new UpdateConsumerOffsetRequestHeader();
        header.setConsumerGroup(group);
        header.setTopic(queue);
        header.setQueueId(0);
        header.setCommitOffset(offset);
        api.updateConsumerOffset(broker, header, REQUEST_MS);
    }

    public long committed(String group, String queue) throws Exception {
        QueryConsumerOffsetRequestHeader header = new QueryConsumerOffsetRequestHeader();
        header.setConsumerGroup(group);
        header.setTopic(queue);
        header.setQueueId(0);
        return api.queryConsumerOffset(broker, header, REQUEST_MS);
    }

    /** Returns when the request is on its way; the broker holds it while the queue has nothing new. */
    public CompletableFuture<List<MessageExt>> pop(String group, String queue, long invisibleMillis) throws Exception {
        PopMessageRequestHeader header = new PopMessageRequestHeader();
        header.setConsumerGroup(group);
        header.setTopic(queue);
        header.setQueueId(0);
        header.setMaxMsgNums(32);
        header.setInvisibleTime(invisibleMillis);
        header.setInitMode(ConsumeInitMode.MAX);
        header.setExpType("TAG");
        header.setExp("*");
        header.setOrder(false);
        header.setPollTime(POLL_MS);
        header.setBornTime(System.currentTimeMillis());
        Popped popped = new Popped();
        api.popMessageAsync(topology.brokerName(), broker, header, REQUEST_MS, popped);
        return popped;
    }

    /** {@code liteTopic} is null for a light queue. */
    public void ack(String group, String topic, String liteTopic, MessageExt message) throws Exception {
        String handle = message.getProperty(MessageConst.PROPERTY_POP_CK);
        AckMessageRequestHeader header = new AckMessageRequestHeader();
        header.setConsumerGroup(group);
        header.setTopic(topic);
        header.setLiteTopic(liteTopic);
        header.setQueueId(ExtraInfoUtil.getQueueId(ExtraInfoUtil.split(handle)));
        header.setOffset(ExtraInfoUtil.getQueueOffset(ExtraInfoUtil.split(handle)));
        header.setExtraInfo(handle);
        CompletableFuture<AckResult> result = new CompletableFuture<>();
        api.ackMessageAsync(broker, REQUEST_MS, new AckCallback() {
            @Override
            public void onSuccess(AckResult acked) {
                result.complete(acked);
            }

            @Override
            public void onException(Throwable failure) {
                result.completeExceptionally(failure);
            }
        }, header);
        if (result.get().getStatus() != AckStatus.OK) {
            throw new AssertionError("the acknowledgement of " + handle + " was refused: " + result.get());
        }
    }

    /** Creates a parent topic whose lite topics expire after an hour, and a group that is bound to it. */
    public void createLite(String parent, String group) throws Exception {
        TopicConfig topic = new TopicConfig(parent, 4, 4);
        topic.setAttributes(Map.of("+message.type", "LITE", "+lite.topic.expiration", "60"));
        topology.createTopic(topic);
        SubscriptionGroupConfig settings = new SubscriptionGroupConfig();
        settings.setGroupName(group);
        settings.setAttributes(Map.of("+lite.bind.topic", parent));
        clients.admin().createAndUpdateSubscriptionGroupConfig(broker, settings);
    }

    /** Replaces the subscriptions of a client. */
    public void subscribe(String clientId, String group, String parent, String... liteTopics) throws Exception {
        LiteSubscriptionCtlRequestBody body = new LiteSubscriptionCtlRequestBody();
        body.setSubscriptionSet(Set.of(new LiteSubscriptionDTO().setAction(LiteSubscriptionAction.COMPLETE_ADD)
            .setClientId(clientId).setGroup(group).setTopic(parent).setLiteTopicSet(Set.of(liteTopics))));
        RemotingCommand request = RemotingCommand.createRequestCommand(RequestCode.LITE_SUBSCRIPTION_CTL, new LiteSubscriptionCtlRequestHeader());
        request.setBody(body.encode());
        RemotingCommand response = api.getRemotingClient().invokeSync(broker, request, REQUEST_MS);
        if (response.getCode() != ResponseCode.SUCCESS) {
            throw new MQBrokerException(response.getCode(), response.getRemark());
        }
    }

    /** Pops at most {@code count} messages of a client's lite topics, and acknowledges them. */
    public List<String> consumeLite(String clientId, String group, String parent, int count) throws Exception {
        PopLiteMessageRequestHeader header = new PopLiteMessageRequestHeader();
        header.setClientId(clientId);
        header.setConsumerGroup(group);
        header.setTopic(parent);
        header.setMaxMsgNum(count);
        header.setInvisibleTime(LITE_INVISIBLE_MS);
        header.setPollTime(POLL_MS);
        header.setBornTime(System.currentTimeMillis());
        Popped popped = new Popped();
        api.popLiteMessageAsync(topology.brokerName(), broker, header, REQUEST_MS, popped);
        for (MessageExt message : popped.get()) {
            ack(group, parent, message.getProperty(MessageConst.PROPERTY_LITE_TOPIC), message);
        }
        return bodies(popped.get());
    }

    private static final class Popped extends CompletableFuture<List<MessageExt>> implements PopCallback {
        @Override
        public void onSuccess(PopResult result) {
            complete(result.getMsgFoundList() == null ? List.of() : result.getMsgFoundList());
        }

        @Override
        public void onException(Throwable failure) {
            completeExceptionally(failure);
        }
    }
}

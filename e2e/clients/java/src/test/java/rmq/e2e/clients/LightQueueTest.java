package rmq.e2e.clients;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static rmq.e2e.LightQueues.bodies;
import static rmq.e2e.LightQueues.numbers;
import static rmq.e2e.LightQueues.offsetIn;

import java.util.ArrayList;
import java.util.List;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.ResponseCode;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import rmq.e2e.Await;
import rmq.e2e.ClusterTest;
import rmq.e2e.LightQueues;
import rmq.e2e.Refusal;

/** Light queues, with the requests and the names of RocketMQ's MQTT gateway. */
class LightQueueTest extends ClusterTest {
    private static final long INVISIBLE_MS = 5_000;

    private LightQueues queues;
    private String kitchen;

    @BeforeEach
    void createTheTopic() throws Exception {
        topology.createTopic(topic, 1);
        queues = new LightQueues(clients, topology);
        kitchen = "%LMQ%" + topic + "%kitchen%";
    }

    @Test
    void a_message_is_stored_once_and_pulled_from_each_of_its_queues() throws Exception {
        String hall = "%LMQ%" + topic + "%hall%";
        String anyRoom = "%LMQ%" + topic + "%+%";
        String everything = "%LMQ%" + topic + "%#%";
        for (int i = 0; i < 6; i++) {
            queues.send(topic, String.valueOf(i), i % 2 == 0 ? kitchen : hall, anyRoom, everything);
        }
        Await.until(LIMIT, "the last queue has every message", () -> queues.end(everything) == 6);
        assertEquals(6, clients.admin().maxOffset(new MessageQueue(topic, topology.brokerName(), 0)));
        assertEquals(numbers(0, 6), bodies(queues.pull(anyRoom, 0).getMsgFoundList()));
        assertEquals(List.of("0", "2", "4"), bodies(queues.pull(kitchen, 0).getMsgFoundList()));

        PullResult rest = queues.pull(hall, 1);
        assertEquals(List.of("3", "5"), bodies(rest.getMsgFoundList()));
        assertEquals(List.of(0L, 3L, 3L), List.of(rest.getMinOffset(), rest.getNextBeginOffset(), rest.getMaxOffset()));
        MessageExt last = rest.getMsgFoundList().get(1);
        assertEquals(List.of(topic, 2L, 5L), List.of(last.getTopic(), offsetIn(hall, last), offsetIn(everything, last)));
    }

    @Test
    void a_pull_at_or_beyond_the_end_says_where_the_queue_ends() throws Exception {
        assertEquals(0, queues.end(kitchen));
        assertEquals(PullStatus.NO_NEW_MSG, queues.pull(kitchen, 0).getPullStatus());
        queues.send(topic, "0", kitchen);
        Await.until(LIMIT, "the queue has the message", () -> queues.end(kitchen) == 1);
        assertEquals(PullStatus.NO_NEW_MSG, queues.pull(kitchen, 1).getPullStatus());
        // The gateway starts a device that has no offset here.
        PullResult beyond = queues.pull(kitchen, Long.MAX_VALUE);
        assertEquals(List.of(PullStatus.OFFSET_ILLEGAL, 1L), List.of(beyond.getPullStatus(), beyond.getNextBeginOffset()));
    }

    @Test
    void each_device_has_its_own_offset_and_needs_no_group() throws Exception {
        String lamp = "%LMQ%GID_home@@@lamp.1:a";
        String heater = "%LMQ%GID_home@@@heater";
        assertEquals(ResponseCode.QUERY_NOT_FOUND, Refusal.codeOf(() -> queues.committed(lamp, kitchen)));
        for (String body : numbers(0, 3)) {
            queues.send(topic, body, kitchen);
        }
        queues.commit(lamp, kitchen, 2);
        queues.commit(heater, kitchen, 3);
        assertEquals(List.of(2L, 3L), List.of(queues.committed(lamp, kitchen), queues.committed(heater, kitchen)));
        var groups = clients.admin().getAllSubscriptionGroup(topology.brokerAddr(), LIMIT.toMillis()).getSubscriptionGroupTable();
        assertEquals(List.of(), groups.keySet().stream().filter(name -> name.startsWith("%LMQ%")).toList());
    }

    @Test
    void a_popped_message_comes_again_unless_it_is_acknowledged() throws Exception {
        var waiting = queues.pop(group, kitchen, LIMIT.toMillis());
        queues.send(topic, "acknowledged", kitchen);
        List<MessageExt> first = waiting.get();
        assertEquals(List.of("acknowledged"), bodies(first));
        queues.ack(group, kitchen, null, first.get(0));

        queues.send(topic, "forgotten", kitchen);
        List<MessageExt> later = new ArrayList<>();
        Await.until(LIMIT, "two deliveries", () -> later.addAll(queues.pop(group, kitchen, INVISIBLE_MS).get()) && later.size() >= 2);
        assertEquals(List.of("forgotten", "forgotten"), bodies(later));
        assertEquals(1, later.get(1).getReconsumeTimes());
        queues.ack(group, kitchen, null, later.get(1));
    }
}

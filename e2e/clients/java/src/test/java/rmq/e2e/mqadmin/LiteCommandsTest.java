package rmq.e2e.mqadmin;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static rmq.e2e.LightQueues.numbers;

import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import rmq.e2e.Await;
import rmq.e2e.ClusterTest;
import rmq.e2e.LightQueues;

/** The commands for lite topics. Most print "error" and succeed when a broker refuses, so the tests read their rows. */
class LiteCommandsTest extends ClusterTest {
    private LightQueues queues;
    private String client;

    /** One client has consumed two of the five messages of "busy"; "quiet" has one message and no subscriber. */
    @BeforeEach
    void fill() throws Exception {
        queues = new LightQueues(clients, topology);
        client = unique("client");
        queues.createLite(topic, group);
        queues.sendLite(topic, "quiet", "0");
        for (String body : numbers(0, 5)) {
            queues.sendLite(topic, "busy", body);
        }
        Await.until(LIMIT, "the lite topic has its messages", () -> queues.end("%LMQ%$" + topic + "$busy") == 5);
        queues.subscribe(client, group, topic, "busy");
        assertEquals(numbers(0, 2), queues.consumeLite(client, group, topic, 2));
    }

    @Test
    void getBrokerLiteInfo_and_getParentTopicInfo_show_parents_and_their_groups() {
        MqAdmin broker = MqAdmin.succeed("getBrokerLiteInfo", "-c", topology.cluster(), "-d");
        broker.assertMatches(topology.brokerAddr() + " +\\w+ +\\d+ +[1-9]\\d* +[1-9]\\d* ");
        broker.assertContains("\"" + topic + "\":60");
        broker.assertContains("\"" + topic + "\":[\"" + group + "\"]");

        List<String> parent = MqAdmin.succeed("getParentTopicInfo", "-p", topic).row(topology.brokerName());
        assertEquals(List.of("60", "2", "[" + group + "]"), List.of(parent.get(1), parent.get(2), parent.get(4)));
    }

    @Test
    void getLiteTopicInfo_and_getLiteClientInfo_show_who_subscribes_to_what() {
        MqAdmin busy = MqAdmin.succeed("getLiteTopicInfo", "-p", topic, "-l", "busy", "-s");
        busy.assertMatches(topology.brokerName() + " +0 +5 +\\d{4}-\\S+ \\S+ +true +1 ");
        busy.assertContains("[" + client + "@" + group + "]");
        MqAdmin.succeed("getLiteTopicInfo", "-p", topic, "-l", "unknown").assertMatches(topology.brokerName() + " +0 +0 +- +true +0 ");

        MqAdmin known = MqAdmin.succeed("getLiteClientInfo", "-p", topic, "-g", group, "-c", client, "-s");
        assertEquals("1", known.row(topology.brokerName()).get(1));
        known.assertContains("Lite Topics: [%LMQ%$" + topic + "$busy]");
        MqAdmin unknown = MqAdmin.succeed("getLiteClientInfo", "-p", topic, "-g", group, "-c", "unknown");
        assertEquals("N/A", unknown.row(topology.brokerName()).get(1));
    }

    @Test
    void getLiteGroupInfo_shows_the_lag_of_a_group_and_of_one_lite_topic() {
        MqAdmin one = MqAdmin.succeed("getLiteGroupInfo", "-p", topic, "-g", group, "-l", "busy");
        assertEquals(List.of("5", "2", "3"), one.row(topology.brokerName()).subList(1, 4));

        MqAdmin all = MqAdmin.succeed("getLiteGroupInfo", "-p", topic, "-g", group, "-k", "1");
        all.assertContains("Total Lag Count: 3");
        assertEquals(List.of("1", "busy", "3"), all.row("1").subList(0, 3));
    }

    @Test
    void triggerLiteDispatch_repeats_nothing_that_was_acknowledged() throws Exception {
        MqAdmin one = MqAdmin.succeed("triggerLiteDispatch", "-p", topic, "-g", group, "-c", client);
        MqAdmin all = MqAdmin.succeed("triggerLiteDispatch", "-p", topic, "-g", group);
        for (MqAdmin run : List.of(one, all)) {
            assertEquals("dispatched", run.row(topology.brokerName()).get(1));
        }
        assertEquals(numbers(2, 5), queues.consumeLite(client, group, topic, 32));
    }

    @Test
    void updateSubGroup_makes_a_wildcard_group_that_receives_new_lite_topics() throws Exception {
        String parent = unique("parent");
        String wildcard = unique("wildcard");
        String reader = unique("client");
        MqAdmin.succeed("updateTopic", "-c", topology.cluster(), "-t", parent, "-a", "+message.type=LITE");
        MqAdmin.succeed("updateSubGroup", "-c", topology.cluster(), "-g", wildcard,
            "--attributes", "+lite.bind.topic=" + parent + ",+lite.sub.wildcard=true");
        topology.awaitRoute(parent);
        queues.subscribe(reader, wildcard, parent);
        queues.sendLite(parent, "new", "hello");
        assertEquals(List.of("hello"), queues.consumeLite(reader, wildcard, parent, 32));
    }
}

package rmq.e2e;

import static rmq.e2e.LightQueues.bodies;
import static rmq.e2e.LightQueues.numbers;

import java.time.Duration;
import java.util.List;

/**
 * One broker's turn on a store folder with light queues and lite topics. Every turn adds the same, so its number
 * says what the turns before it must have left.
 */
final class LightHandover {
    private static final Duration LIMIT = Duration.ofSeconds(60);
    private static final int SENT = 6;
    private static final int CONSUMED = 4;
    private static final String TOPIC = "home";
    private static final String PARENT = "sessions";
    private static final String GROUP = "agents";
    private static final String LITE_TOPIC = "chat-1";
    private static final String DEVICE = "%LMQ%GID_home@@@lamp-1";
    private static final String[] LIGHT = {"%LMQ%home%kitchen%", "%LMQ%home%+%"};
    private static final List<String> QUEUES = List.of(LIGHT[0], LIGHT[1], "%LMQ%$" + PARENT + "$" + LITE_TOPIC);

    private LightHandover() {
    }

    static void run(String namesrv, int turn) throws Exception {
        try (Clients clients = new Clients(namesrv)) {
            Topology topology = new Topology(clients);
            LightQueues queues = new LightQueues(clients, topology);
            if (turn == 0) {
                topology.createTopic(TOPIC, 4);
                queues.createLite(PARENT, GROUP);
            } else {
                topology.awaitRoute(TOPIC);
                topology.awaitRoute(PARENT);
                expectMessages(queues, turn * SENT);
                expect("the device's offset", (long) turn * CONSUMED, queues.committed(DEVICE, LIGHT[0]));
            }
            for (String body : numbers(turn * SENT, (turn + 1) * SENT)) {
                queues.send(TOPIC, body, LIGHT);
                queues.sendLite(PARENT, LITE_TOPIC, body);
            }
            expectMessages(queues, (turn + 1) * SENT);
            queues.commit(DEVICE, LIGHT[0], (turn + 1L) * CONSUMED);
            queues.subscribe("agent-1", GROUP, PARENT, LITE_TOPIC);
            expect("the group's next messages", numbers(turn * CONSUMED, (turn + 1) * CONSUMED),
                queues.consumeLite("agent-1", GROUP, PARENT, CONSUMED));
        }
    }

    private static void expectMessages(LightQueues queues, int count) throws Exception {
        for (String queue : QUEUES) {
            Await.until(LIMIT, count + " messages in " + queue, () -> queues.end(queue) == count);
            var messages = queues.pull(queue, 0).getMsgFoundList();
            expect("the messages of " + queue, numbers(0, count), bodies(messages));
            expect("the offsets in " + queue, numbers(0, count),
                messages.stream().map(message -> String.valueOf(LightQueues.offsetIn(queue, message))).toList());
        }
    }

    private static void expect(String what, Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError(what + ": expected " + expected + ", found " + found);
        }
    }
}

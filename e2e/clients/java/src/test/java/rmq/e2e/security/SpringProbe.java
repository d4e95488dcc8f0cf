package rmq.e2e.security;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.spring.annotation.MessageModel;
import org.apache.rocketmq.spring.annotation.SelectorType;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.apache.rocketmq.spring.support.RocketMQUtil;

/** The template of rocketmq-spring, with clients from the factories that its auto-configuration calls. */
public final class SpringProbe {
    private SpringProbe() {
    }

    public static void main(String[] arguments) throws InterruptedException {
        Attempt.runAll(arguments, attempt -> {
            attempt.report("send", () -> send(attempt));
            attempt.report("receive", () -> receive(attempt));
        });
    }

    private static void send(Attempt attempt) throws Exception {
        DefaultMQProducer producer =
            RocketMQUtil.createDefaultMQProducer(attempt.name(), attempt.user(), attempt.password(), false, null);
        attempt.configure(producer);
        RocketMQTemplate template = new RocketMQTemplate();
        template.setProducer(producer);
        template.afterPropertiesSet();
        template.syncSend(attempt.name(), "probe");
    }

    private static void receive(Attempt attempt) throws Exception {
        DefaultLitePullConsumer consumer = RocketMQUtil.createDefaultLitePullConsumer(attempt.address(), null,
            attempt.name(), attempt.name(), MessageModel.CLUSTERING, SelectorType.TAG, "*",
            attempt.user(), attempt.password(), 1, attempt.tls());
        attempt.configure(consumer);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        RocketMQTemplate template = new RocketMQTemplate();
        template.setConsumer(consumer);
        template.afterPropertiesSet();
        // A receive only logs a refusal.
        consumer.offsetForTimestamp(consumer.fetchMessageQueues(attempt.name()).iterator().next(), 0L);
        assertEquals("seed", template.receive(String.class, 90_000).get(0));
    }
}

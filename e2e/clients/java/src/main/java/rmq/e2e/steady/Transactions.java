package rmq.e2e.steady;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Sends each message in a transaction that commits, some only when the broker asks. Others between them roll back. */
final class Transactions implements Journal.Sender, TransactionListener {
    /** It is no number, so the runner refuses a journal with its delivery. */
    private static final String ROLLED_BACK = "rolled-back";
    private static final int LEFT_OPEN_EVERY = 25;

    private final Set<String> committed = ConcurrentHashMap.newKeySet();
    private final TransactionMQProducer producer;
    private final String topic;

    Transactions(String namesrv, String topic) throws MQClientException {
        this.topic = topic;
        producer = new TransactionMQProducer(topic + "-producer", Signer.fromEnvironment());
        producer.setNamesrvAddr(namesrv);
        producer.setTransactionListener(this);
        producer.start();
    }

    @Override
    public void send(int key, byte[] body) throws MQClientException {
        if (key == 0) {
            producer.sendMessageInTransaction(new Message(topic, ROLLED_BACK.getBytes()), null);
        }
        RemotingLoad.check(producer.sendMessageInTransaction(new Message(topic, body), null));
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
        String body = new String(message.getBody());
        if (body.equals(ROLLED_BACK)) {
            return LocalTransactionState.ROLLBACK_MESSAGE;
        }
        committed.add(body);
        return Long.parseLong(body) % LEFT_OPEN_EVERY == 0 ? LocalTransactionState.UNKNOW : LocalTransactionState.COMMIT_MESSAGE;
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt message) {
        boolean commits = committed.contains(new String(message.getBody()));
        return commits ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
    }
}

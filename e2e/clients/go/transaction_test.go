package e2e

import (
	"context"
	"testing"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

// localStates reports the state of a local transaction by the body of its message, and commits when it is asked.
type localStates map[string]primitive.LocalTransactionState

func (states localStates) ExecuteLocalTransaction(half *primitive.Message) primitive.LocalTransactionState {
	return states[string(half.Body)]
}

func (localStates) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	return primitive.CommitMessageState
}

func TestOnlyCommittedTransactionsArrive(t *testing.T) {
	topic := newTopic(t, 1)
	states := localStates{
		"dropped":   primitive.RollbackMessageState,
		"committed": primitive.CommitMessageState,
		"checked":   primitive.UnknowState,
	}
	sender, err := rocketmq.NewTransactionProducer(states, producer.WithNsResolver(resolver(t)),
		producer.WithGroupName(unique(t, "producer")), producer.WithInstanceName(unique(t, "instance")))
	must(t, err)
	must(t, sender.Start())
	t.Cleanup(func() { _ = sender.Shutdown() })
	for _, body := range []string{"dropped", "committed", "checked"} {
		_, err := sender.SendMessageInTransaction(context.Background(), message(topic, body))
		must(t, err)
	}
	box := &inbox{}
	startPush(t, unique(t, "group"), topic, "*", box.listen)
	box.await(t, 2)
	if got := box.distinct(); len(box.all()) != 2 || !got["committed"] || !got["checked"] {
		t.Errorf("received %q", box.bodies())
	}
}

package e2e

import (
	"fmt"
	"reflect"
	"sync"
	"testing"

	"github.com/apache/rocketmq-clients/golang/v5"
)

// inbox keeps what a push consumer got, in order.
type inbox struct {
	mutex    sync.Mutex
	messages []*golang.MessageView
}

func (box *inbox) add(message *golang.MessageView) int {
	box.mutex.Lock()
	defer box.mutex.Unlock()
	box.messages = append(box.messages, message)
	return len(box.messages)
}

func (box *inbox) all() []*golang.MessageView {
	box.mutex.Lock()
	defer box.mutex.Unlock()
	return append([]*golang.MessageView(nil), box.messages...)
}

// startPush starts a consumer that keeps what it gets; the first `failures` messages fail.
func startPush(t *testing.T, group, topic string, failures int) *inbox {
	t.Helper()
	// What is sent from now on is received.
	startSimple(t, group, topic, "*")
	box := &inbox{}
	listen := func(message *golang.MessageView) golang.ConsumerResult {
		if box.add(message) <= failures {
			return golang.FAILURE
		}
		return golang.SUCCESS
	}
	all := map[string]*golang.FilterExpression{topic: golang.SUB_ALL}
	consumer, err := golang.NewPushConsumer(configuration(group),
		golang.WithPushSubscriptionExpressions(all),
		golang.WithPushMessageListener(&golang.FuncMessageListener{Consume: listen}))
	must(t, err)
	start(t, consumer)
	return box
}

func TestAPushConsumerGetsEveryMessage(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, "NORMAL"), newGroup(t, false)
	box := startPush(t, group, topic, 0)
	producer := startProducer(t, topic)
	sent := map[string]bool{}
	for i := 0; i < count; i++ {
		body := fmt.Sprintf("m%d", i)
		sent[body] = true
		send(t, producer, message(topic, body))
	}
	await(t, "every message", func() bool {
		got := map[string]bool{}
		for _, one := range box.all() {
			got[string(one.GetBody())] = true
		}
		return reflect.DeepEqual(got, sent)
	})
	awaitAllAcked(t, group)
}

func TestAMessageThatFailedComesAgain(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, "NORMAL"), newGroup(t, false)
	box := startPush(t, group, topic, 1)
	send(t, startProducer(t, topic), message(topic, "again"))
	await(t, "the second attempt", func() bool { return len(box.all()) >= 2 })
	got := box.all()
	expectAgain(t, got[0], got[1])
	awaitAllAcked(t, group)
}

func TestMessagesOfAGroupComeInOrder(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, "FIFO"), newGroup(t, true)
	box := startPush(t, group, topic, 0)
	producer := startProducer(t, topic)
	var numbers []string
	for i := 0; i < 30; i++ {
		numbers = append(numbers, fmt.Sprint(i))
		for _, name := range []string{"a", "b", "c"} {
			one := message(topic, fmt.Sprint(i))
			one.SetMessageGroup(name)
			send(t, producer, one)
		}
	}
	await(t, "every message", func() bool { return len(box.all()) >= 90 })
	got := map[string][]string{}
	for _, one := range box.all() {
		name := text(one.GetMessageGroup())
		got[name] = append(got[name], string(one.GetBody()))
	}
	if want := map[string][]string{"a": numbers, "b": numbers, "c": numbers}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
}

package e2e

import (
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"github.com/apache/rocketmq-clients/golang/v5"
)

// stopTogether stops clients at the same time: each consumer waits for the end of its long poll.
func stopTogether(t *testing.T, clients ...client) {
	stopped := make(chan error, len(clients))
	for _, it := range clients {
		go func() { stopped <- it.GracefulStop() }()
	}
	for range clients {
		must(t, <-stopped)
	}
}

func startLitePush(t *testing.T, group, parent string) (golang.LitePushConsumer, *inbox) {
	t.Helper()
	box := &inbox{}
	listen := func(message *golang.MessageView) golang.ConsumerResult {
		box.add(message)
		return golang.SUCCESS
	}
	consumer, err := golang.NewLitePushConsumer(configuration(group), golang.NewLitePushConsumerConfig(parent, invisible),
		golang.WithPushMessageListener(&golang.FuncMessageListener{Consume: listen}))
	must(t, err)
	must(t, consumer.Start())
	return consumer, box
}

// byLiteTopic gives the bodies of each lite topic in the order of their arrival.
func (box *inbox) byLiteTopic() map[string][]string {
	bodies := map[string][]string{}
	for _, one := range box.all() {
		bodies[one.GetLiteTopic()] = append(bodies[one.GetLiteTopic()], string(one.GetBody()))
	}
	return bodies
}

func numbers(first, end int) []string {
	var all []string
	for i := first; i < end; i++ {
		all = append(all, strconv.Itoa(i))
	}
	return all
}

// The clients keep their default settings.
func TestEachClientReceivesItsOwnLiteTopicsInOrder(t *testing.T) {
	t.Parallel()
	parent, group := newTopic(t, "LITE"), unique("group")
	admin(t, "group", "create", group, "--ordered", "true", "--lite-parent", parent)
	producer, err := golang.NewProducer(configuration(""), golang.WithTopics(parent))
	must(t, err)
	must(t, producer.Start())
	sendTo := func(liteTopic, body string) {
		sent := message(parent, body)
		sent.SetLiteTopic(liteTopic)
		send(t, producer, sent)
	}
	one, first := startLitePush(t, group, parent)
	two, second := startLitePush(t, group, parent)
	defer stopTogether(t, producer, one, two)
	sendTo("a", "0")
	must(t, one.SubscribeLite("a"))
	must(t, one.SubscribeLite("b"))
	must(t, two.SubscribeLite("c"))
	for _, body := range numbers(1, count) {
		for _, name := range []string{"a", "b", "c"} {
			sendTo(name, body)
		}
	}
	await(t, "every message", func() bool { return len(first.all())+len(second.all()) > 3*(count-1) })
	await(t, "no lag", func() bool {
		var report struct{ Lag *int64 }
		must(t, json.Unmarshal(admin(t, "lite", "lag", group, "-o", "json"), &report))
		return report.Lag != nil && *report.Lag == 0
	})

	last := strconv.Itoa(count)
	must(t, one.UnSubscribeLite("b"))
	sendTo("b", last)
	sendTo("a", last)
	await(t, "the last message of a", func() bool { return slices.Contains(first.byLiteTopic()["a"], last) })
	must(t, two.SubscribeLite("b"))
	await(t, "the rest of b", func() bool { return len(second.byLiteTopic()["b"]) > 0 })
	got := []map[string][]string{first.byLiteTopic(), second.byLiteTopic()}
	want := []map[string][]string{
		{"a": numbers(0, count+1), "b": numbers(1, count)},
		{"b": {last}, "c": numbers(1, count)},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the clients got %v, not %v", got, want)
	}
}

package e2e

import (
	"testing"

	"github.com/apache/rocketmq-clients/golang/v5"
)

func TestAnSQLFilterSelectsByProperty(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, "NORMAL"), newGroup(t, false)
	consumer := startSimple(t, group, topic, "*")
	must(t, consumer.Subscribe(topic, golang.NewFilterExpressionWithType("amount > 9", golang.SQL92)))
	producer := startProducer(t, topic)
	for _, amount := range []string{"9", "many", "10"} {
		one := message(topic, amount)
		one.AddProperty("amount", amount)
		send(t, producer, one)
	}
	if got := take(t, consumer, 1, invisible); len(got) != 1 || string(got[0].GetBody()) != "10" {
		t.Errorf("got %d messages, first %q", len(got), got[0].GetBody())
	}
}

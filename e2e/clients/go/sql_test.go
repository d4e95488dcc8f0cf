package e2e

import (
	"reflect"
	"testing"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
)

func TestSQLFilterSelectsByProperty(t *testing.T) {
	topic := newTopic(t, 1)
	sender := newProducer(t)
	for _, amount := range []string{"9", "10", "many", "11"} {
		one := message(topic, amount)
		one.WithProperty("amount", amount)
		send(t, sender, one)
	}
	push, err := rocketmq.NewPushConsumer(
		consumer.WithNsResolver(resolver(t)),
		consumer.WithGroupName(unique(t, "group")),
		consumer.WithInstance(unique(t, "instance")),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		consumer.WithConsumerOrder(true),
	)
	must(t, err)
	box := &inbox{}
	must(t, push.Subscribe(topic, consumer.MessageSelector{Type: consumer.SQL92, Expression: "amount > 9"}, box.listen))
	must(t, push.Start())
	t.Cleanup(func() { _ = push.Shutdown() })
	box.await(t, 2)
	if want := []string{"10", "11"}; !reflect.DeepEqual(box.bodies(), want) {
		t.Errorf("got %v, wanted %v", box.bodies(), want)
	}
}

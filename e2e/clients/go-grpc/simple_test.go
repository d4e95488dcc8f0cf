package e2e

import (
	"context"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/apache/rocketmq-clients/golang/v5"
)

func TestAMessageComesBackWithItsParts(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, "NORMAL"), newGroup(t, false)
	consumer := startSimple(t, group, topic, "*")
	sent := message(topic, "body")
	sent.SetTag("tag")
	sent.SetKeys("k1", "k2")
	sent.AddProperty("colour", "blue")
	receipt := send(t, startProducer(t, topic), sent)
	got := take(t, consumer, 1, invisible)[0]
	if got.GetMessageId() != receipt.MessageID || got.GetOffset() != receipt.Offset {
		t.Errorf("sent %s at %d, got %s at %d", receipt.MessageID, receipt.Offset, got.GetMessageId(), got.GetOffset())
	}
	if string(got.GetBody()) != "body" || text(got.GetTag()) != "tag" {
		t.Errorf("body %q, tag %q", got.GetBody(), text(got.GetTag()))
	}
	if !reflect.DeepEqual(got.GetKeys(), []string{"k1", "k2"}) {
		t.Errorf("keys %q", got.GetKeys())
	}
	if !reflect.DeepEqual(got.GetProperties(), map[string]string{"colour": "blue"}) {
		t.Errorf("properties %q", got.GetProperties())
	}
	must(t, consumer.Ack(context.Background(), got))
	awaitAllAcked(t, group)
}

func TestEveryMessageSentAsyncArrives(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, "NORMAL"), newGroup(t, false)
	consumer := startSimple(t, group, topic, "*")
	producer := startProducer(t, topic)
	answers := make(chan error, count)
	sent := map[string]bool{}
	for i := 0; i < count; i++ {
		body := fmt.Sprintf("m%d", i)
		sent[body] = true
		producer.SendAsync(context.Background(), message(topic, body),
			func(_ context.Context, _ []*golang.SendReceipt, err error) { answers <- err })
	}
	for range sent {
		must(t, <-answers)
	}
	got := map[string]bool{}
	for _, one := range take(t, consumer, count, invisible) {
		got[string(one.GetBody())] = true
		must(t, consumer.Ack(context.Background(), one))
	}
	if !reflect.DeepEqual(got, sent) {
		t.Errorf("got %v", got)
	}
}

func TestATagFilterLetsOnlyItsMessagesThrough(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, "NORMAL"), newGroup(t, false)
	consumer := startSimple(t, group, topic, "red || blue")
	producer := startProducer(t, topic)
	for _, tag := range []string{"red", "green", "blue"} {
		one := message(topic, tag)
		one.SetTag(tag)
		send(t, producer, one)
	}
	got := map[string]bool{}
	for _, one := range take(t, consumer, 2, invisible) {
		got[string(one.GetBody())] = true
	}
	if !reflect.DeepEqual(got, map[string]bool{"red": true, "blue": true}) {
		t.Errorf("got %v", got)
	}
}

func TestAMessageThatIsNotAckedComesAgain(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, "NORMAL"), newGroup(t, false)
	consumer := startSimple(t, group, topic, "*")
	send(t, startProducer(t, topic), message(topic, "again"))
	// The gateway takes no shorter time from a receive.
	got := take(t, consumer, 2, 10*time.Second)
	expectAgain(t, got[0], got[1])
}

func TestAShorterInvisibleTimeBringsTheMessageBackSooner(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, "NORMAL"), newGroup(t, false)
	consumer := startSimple(t, group, topic, "*")
	send(t, startProducer(t, topic), message(topic, "soon"))
	first := take(t, consumer, 1, time.Hour)[0]
	must(t, consumer.ChangeInvisibleDuration(first, time.Second))
	expectAgain(t, first, take(t, consumer, 1, invisible)[0])
}

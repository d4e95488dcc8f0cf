package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"
)

func TestATimerIsNotEarlyAndARecalledOneDoesNotCome(t *testing.T) {
	t.Parallel()
	topic := newTopic(t, "DELAY")
	consumer, producer := startSimple(t, newGroup(t, false), topic, "*"), startProducer(t, topic)
	due := time.Now().Add(6 * time.Second).Truncate(time.Millisecond)
	recalled, kept := message(topic, "recalled"), message(topic, "kept")
	recalled.SetDelayTimestamp(due.Add(-time.Second))
	kept.SetDelayTimestamp(due)
	_, err := producer.Recall(context.Background(), topic, send(t, producer, recalled).RecallHandle)
	must(t, err)
	send(t, producer, kept)
	got := take(t, consumer, 1, invisible)
	if len(got) != 1 || string(got[0].GetBody()) != "kept" || time.Now().Before(due) {
		t.Errorf("%d messages, the first %q, %v after the due time", len(got), got[0].GetBody(), time.Since(due))
	}
}

func TestTheHighestPriorityIsReceivedFirst(t *testing.T) {
	t.Parallel()
	topic := newTopic(t, "PRIORITY")
	consumer, producer := startSimple(t, newGroup(t, false), topic, "*"), startProducer(t, topic)
	for _, priority := range []int32{1, 3, 0, 2} {
		sent := message(topic, fmt.Sprint(priority))
		must(t, sent.SetPriority(priority))
		send(t, producer, sent)
	}
	order := ""
	for _, got := range take(t, consumer, 4, invisible) {
		order += string(got.GetBody())
	}
	if order != "3210" {
		t.Errorf("received in the order %s", order)
	}
}

package e2e

import "testing"

// This client has no method for timers; its users set the property.
func TestATimerIsNotEarly(t *testing.T) {
	topic := newTopic(t, 1)
	later := message(topic, "later")
	later.WithProperty("TIMER_DELAY_MS", "1500")
	send(t, newProducer(t), later)
	box := &inbox{}
	startPush(t, unique(t, "group"), topic, "*", box.listen)
	got := box.await(t, 1)[0]
	if waited := got.StoreTimestamp - got.BornTimestamp; waited < 1500 {
		t.Errorf("delivered after %d ms", waited)
	}
}

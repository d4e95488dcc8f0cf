package e2e

import (
	"context"
	"slices"
	"testing"

	"github.com/apache/rocketmq-clients/golang/v5"
)

func TestOnlyCommittedTransactionsArrive(t *testing.T) {
	t.Parallel()
	topic := newTopic(t, "TRANSACTION")
	checker := &golang.TransactionChecker{Check: func(*golang.MessageView) golang.TransactionResolution { return golang.COMMIT }}
	producer, err := golang.NewProducer(configuration(""), golang.WithTopics(topic), golang.WithTransactionChecker(checker))
	must(t, err)
	start(t, producer)
	consumer := startSimple(t, newGroup(t, false), topic, "*")
	begin := func(body string) golang.Transaction {
		transaction := producer.BeginTransaction()
		_, err := producer.SendWithTransaction(context.Background(), message(topic, body), transaction)
		must(t, err)
		return transaction
	}
	must(t, begin("dropped").RollBack())
	must(t, begin("committed").Commit())
	begin("checked")
	var bodies []string
	for _, got := range take(t, consumer, 2, invisible) {
		bodies = append(bodies, string(got.GetBody()))
	}
	slices.Sort(bodies)
	if !slices.Equal(bodies, []string{"checked", "committed"}) {
		t.Errorf("received %q", bodies)
	}
}

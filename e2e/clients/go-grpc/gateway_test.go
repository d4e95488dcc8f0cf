// Package e2e runs the official Go client of gRPC through the gateway of a running cluster: GRPC_ADDR,
// ROCKETMQ_BIN and NAMESRV_ADDR say where. No two tests share a topic or a group.
package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
)

const (
	// Long enough for a busy computer: nothing waits for it unless something is broken.
	limit = 90 * time.Second
	// Of one request; a receive waits half of it for messages.
	requestTimeout = 20 * time.Second
	// How long what was received is nobody else's.
	invisible = time.Minute
	count     = 50
)

var (
	run    = time.Now().UnixNano() % 1_000_000_000
	number int64
)

func TestMain(m *testing.M) {
	os.Exit(runWithLogs(m))
}

// runWithLogs keeps the client's log in a folder that goes with the run: by itself it writes to /logs.
// Its other log, of calls, is /tmp/rocketmq-logger.log whatever one says.
func runWithLogs(m *testing.M) int {
	folder, err := os.MkdirTemp("", "e2e-go-grpc-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(folder)
	os.Setenv(golang.CLIENT_LOG_ROOT, folder)
	golang.ResetLogger()
	return m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(limit)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for !condition() {
		if time.Now().After(deadline) {
			t.Fatalf("not within %s: %s", limit, what)
		}
		<-tick.C
	}
}

func admin(t *testing.T, arguments ...string) []byte {
	t.Helper()
	command := exec.Command(os.Getenv("ROCKETMQ_BIN"), append([]string{"admin"}, arguments...)...)
	var errors strings.Builder
	command.Stderr = &errors
	output, err := command.Output()
	if err != nil {
		t.Fatalf("%v: %v: %s", command.Args, err, errors.String())
	}
	return output
}

// unique gives a name that no other test and no other run uses.
func unique(what string) string {
	return fmt.Sprintf("e2e-go-grpc-%s-%d-%d", what, run, atomic.AddInt64(&number, 1))
}

func newTopic(t *testing.T, kind string) string {
	t.Helper()
	topic := unique("topic")
	admin(t, "topic", "create", topic, "-q", "4", "-a", "message.type="+kind)
	return topic
}

func newGroup(t *testing.T, ordered bool) string {
	t.Helper()
	group := unique("group")
	admin(t, "group", "create", group, "--ordered", fmt.Sprint(ordered))
	return group
}

func configuration(group string) *golang.Config {
	return &golang.Config{
		Endpoint:      os.Getenv("GRPC_ADDR"),
		ConsumerGroup: group,
		Credentials:   &credentials.SessionCredentials{},
	}
}

type client interface {
	SetRequestTimeout(time.Duration)
	Start() error
	GracefulStop() error
}

func start(t *testing.T, it client) {
	t.Helper()
	it.SetRequestTimeout(requestTimeout)
	must(t, it.Start())
	t.Cleanup(func() { must(t, it.GracefulStop()) })
}

func startProducer(t *testing.T, topic string) golang.Producer {
	t.Helper()
	producer, err := golang.NewProducer(configuration(""), golang.WithTopics(topic))
	must(t, err)
	start(t, producer)
	return producer
}

// startSimple starts a consumer whose group has begun: what is sent from now on is received.
func startSimple(t *testing.T, group, topic, tags string) golang.SimpleConsumer {
	t.Helper()
	filter := map[string]*golang.FilterExpression{topic: golang.NewFilterExpression(tags)}
	consumer, err := golang.NewSimpleConsumer(configuration(group),
		golang.WithSimpleSubscriptionExpressions(filter))
	must(t, err)
	start(t, consumer)
	if got := receive(t, consumer, invisible); len(got) > 0 {
		t.Fatalf("%d messages before any was sent", len(got))
	}
	return consumer
}

// receive waits for messages once; there may be none.
func receive(t *testing.T, consumer golang.SimpleConsumer, invisible time.Duration) []*golang.MessageView {
	t.Helper()
	got, err := consumer.Receive(context.Background(), 32, invisible)
	if !refused(err, v2.Code_MESSAGE_NOT_FOUND) {
		must(t, err)
	}
	return got
}

// take receives until there are so many messages.
func take(t *testing.T, consumer golang.SimpleConsumer, count int, invisible time.Duration) []*golang.MessageView {
	t.Helper()
	var all []*golang.MessageView
	await(t, fmt.Sprintf("%d messages", count), func() bool {
		all = append(all, receive(t, consumer, invisible)...)
		return len(all) >= count
	})
	return all
}

// awaitAllAcked waits until the broker knows that the group has nothing left to consume.
func awaitAllAcked(t *testing.T, group string) {
	t.Helper()
	await(t, "nothing is left to consume", func() bool {
		var progress struct{ Lag *int64 }
		must(t, json.Unmarshal(admin(t, "group", "progress", group, "-o", "json"), &progress))
		return progress.Lag != nil && *progress.Lag == 0
	})
}

// refused says whether the gateway answered with this code.
func refused(err error, code v2.Code) bool {
	status, ok := golang.AsErrRpcStatus(err)
	return ok && status.GetCode() == int32(code)
}

// expectAgain checks that a message is the one before it, delivered once more.
func expectAgain(t *testing.T, before, again *golang.MessageView) {
	t.Helper()
	if before.GetMessageId() != again.GetMessageId() || before.GetDeliveryAttempt() >= again.GetDeliveryAttempt() {
		t.Errorf("got %s at attempt %d, then %s at attempt %d", before.GetMessageId(), before.GetDeliveryAttempt(),
			again.GetMessageId(), again.GetDeliveryAttempt())
	}
}

// text is what an optional part of a message holds.
func text(part *string) string {
	if part == nil {
		return ""
	}
	return *part
}

func message(topic, body string) *golang.Message {
	return &golang.Message{Topic: topic, Body: []byte(body)}
}

func send(t *testing.T, producer golang.Producer, message *golang.Message) *golang.SendReceipt {
	t.Helper()
	receipts, err := producer.Send(context.Background(), message)
	must(t, err)
	if len(receipts) != 1 {
		t.Fatalf("%d receipts for one message", len(receipts))
	}
	return receipts[0]
}

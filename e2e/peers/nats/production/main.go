// Sends to and consumes from a replicated stream at the same time, through the official client of NATS.
//
// The environment, the input and the reports are those of ProductionLoad in e2e/peers/load.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	name    = "load"
	members = 3
	// One acknowledgement covers this many messages, as a committed offset of RocketMQ or Kafka covers many.
	ackInterval = 1000
)

var current atomic.Pointer[run]

func main() {
	current.Store(newRun(0))
	servers, user, password := variable("SERVERS"), variable("USER"), variable("PASSWORD")
	connect := func(password string) (*nats.Conn, error) {
		return nats.Connect(servers, nats.RootCAs(variable("CA")), nats.UserInfo(user, password))
	}
	if _, err := connect("mistyped"); !errors.Is(err, nats.ErrAuthorization) {
		log.Fatal("a wrong password was not refused as such: ", err)
	}
	for server := range strings.SplitSeq(servers, ",") {
		requireTLS(server, user, password)
	}
	consume(must(jetstream.New(must(connect(password)))))
	producer := must(jetstream.New(must(connect(password)),
		jetstream.WithPublishAsyncMaxPending(2*window),
		jetstream.WithPublishAsyncTimeout(patience/3),
		jetstream.WithPublishAsyncAckHandler(func(_ jetstream.JetStream, message *nats.Msg, _ *jetstream.PubAck) {
			current.Load().answered(message.Data, nil)
		}),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, message *nats.Msg, err error) {
			current.Load().answered(message.Data, err)
		})))
	send := func(body []byte) { must(producer.PublishAsync(name, body)) }
	fmt.Println("ready")
	for number := uint32(1); ; number++ {
		var millis, rate int64
		if _, err := fmt.Scan(&millis, &rate); err != nil {
			return
		}
		current.Store(newRun(number))
		report := current.Load().perform(send, time.Duration(millis)*time.Millisecond, rate)
		check(json.NewEncoder(os.Stdout).Encode(report))
	}
}

// consume creates the stream and a durable consumer of it, and starts to read.
func consume(client jetstream.JetStream) {
	create := func() (jetstream.Stream, error) {
		attempt, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		config := jetstream.StreamConfig{Name: name, Storage: jetstream.FileStorage, Replicas: members}
		return client.CreateStream(attempt, config)
	}
	stream, err := create()
	// The servers may not have elected a leader yet.
	for start := time.Now(); err != nil && time.Since(start) < patience; stream, err = create() {
		time.Sleep(100 * time.Millisecond)
	}
	check(err)
	config := jetstream.ConsumerConfig{Durable: name, AckPolicy: jetstream.AckAllPolicy, MaxAckPending: -1, AckWait: time.Hour}
	count := 0
	must(must(stream.CreateConsumer(context.Background(), config)).Consume(func(message jetstream.Msg) {
		current.Load().received(message.Data())
		if count++; count%ackInterval == 0 {
			check(message.Ack())
		}
	}))
}

// requireTLS speaks the protocol itself, because the client switches to TLS when a server asks for it.
func requireTLS(server, user, password string) {
	connection := must(net.Dial("tcp", server))
	defer connection.Close()
	check(connection.SetDeadline(time.Now().Add(patience)))
	must(fmt.Fprintf(connection, "CONNECT {\"user\":%q,\"pass\":%q}\r\nPING\r\n", user, password))
	// A server that refuses may also reset the connection.
	answer, _ := io.ReadAll(connection)
	if strings.Contains(string(answer), "PONG") {
		log.Fatal(server, " served a client without TLS")
	}
}

func variable(name string) string {
	value, isSet := os.LookupEnv("LOAD_" + name)
	if !isSet {
		log.Fatal("set LOAD_", name)
	}
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

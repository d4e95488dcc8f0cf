// The Go gRPC client with credentials. e2e/src/suite/security/probe.rs describes the arguments and the output.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

func send(config *golang.Config, topic string) error {
	producer, err := golang.NewProducer(config, golang.WithTopics(topic))
	if err != nil {
		return err
	}
	if err := producer.Start(); err != nil {
		return err
	}
	_, err = producer.Send(context.Background(), &golang.Message{Topic: topic, Body: []byte("probe")})
	return err
}

func receive(config *golang.Config, topic string) error {
	filter := map[string]*golang.FilterExpression{topic: golang.SUB_ALL}
	consumer, err := golang.NewSimpleConsumer(config, golang.WithSimpleSubscriptionExpressions(filter),
		golang.WithSimpleAwaitDuration(10*time.Second))
	if err != nil {
		return err
	}
	if err := consumer.Start(); err != nil {
		return err
	}
	messages, err := consumer.Receive(context.Background(), 1, time.Minute)
	if len(messages) == 0 {
		return errors.Join(errors.New("no message"), err)
	}
	return consumer.Ack(context.Background(), messages[0])
}

func report(name, step string, err error) {
	if err == nil {
		fmt.Println("RESULT", name, step, "ok")
	} else {
		fmt.Printf("RESULT %s %s %q\n", name, step, err)
	}
}

func main() {
	for _, attempt := range os.Args[1:] {
		parts := strings.Split(attempt, ",")
		name := parts[0]
		golang.EnableSsl = parts[2] == "tls"
		config := &golang.Config{
			Endpoint:      parts[1],
			ConsumerGroup: name,
			Credentials:   &credentials.SessionCredentials{AccessKey: parts[3], AccessSecret: parts[4]},
		}
		report(name, "send", send(config, name))
		report(name, "receive", receive(config, name))
	}
}

// The consumer prints the messages of the topic "orders" until Ctrl-C, over the remoting protocol.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"example/settings"
)

func main() {
	rlog.SetLogLevel("error")
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	client, err := rocketmq.NewPushConsumer(
		consumer.WithNameServer(settings.NameServers()),
		consumer.WithGroupName("billing-go"),
	)
	if err != nil {
		return err
	}
	if err := client.Subscribe(settings.Topic, consumer.MessageSelector{}, handle); err != nil {
		return err
	}
	if err := client.Start(); err != nil {
		return err
	}
	fmt.Println("waiting for messages")

	<-interrupted.Done()
	// Shutting down commits the consumer's offsets.
	return client.Shutdown()
}

func handle(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	for _, message := range messages {
		fmt.Printf("received %s: %s\n", message.MsgId, message.Body)
	}
	// Return ConsumeRetryLater to have the messages delivered again.
	return consumer.ConsumeSuccess, nil
}

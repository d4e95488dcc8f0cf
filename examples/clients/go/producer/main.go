// The producer sends three messages to the topic "orders" over the remoting protocol.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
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
	client, err := rocketmq.NewProducer(
		producer.WithNameServer(settings.NameServers()),
		producer.WithGroupName("checkout"),
	)
	if err != nil {
		return err
	}
	if err := client.Start(); err != nil {
		return err
	}
	defer client.Shutdown()

	for number := 1; number <= 3; number++ {
		body := fmt.Sprintf("order %d from go", number)
		message := primitive.NewMessage(settings.Topic, []byte(body)).
			WithTag("created").
			WithKeys([]string{fmt.Sprintf("order-%d", number)})

		result, err := client.SendSync(context.Background(), message)
		if err != nil {
			return fmt.Errorf("cannot send %s: %w", body, err)
		}
		// A flush or replication timeout is a status, not an error.
		if result.Status != primitive.SendOK {
			return fmt.Errorf("%s may not be durable: %s", body, result)
		}
		fmt.Printf("sent %s: %s\n", result.MsgID, body)
	}
	return nil
}

// The Go remoting client with credentials. e2e/src/suite/security/probe.rs describes the arguments and the output.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

type attempt struct {
	name        string
	nameServers []string
	credentials primitive.Credentials
}

func (a attempt) send() error {
	client, err := producer.NewDefaultProducer(producer.WithNameServer(a.nameServers),
		producer.WithInstanceName(a.name+"-send"), producer.WithCredentials(a.credentials))
	if err != nil {
		return err
	}
	if err := client.Start(); err != nil {
		return err
	}
	_, err = client.SendSync(context.Background(), primitive.NewMessage(a.name, []byte("probe")))
	return err
}

func (a attempt) receive() error {
	client, err := consumer.NewPullConsumer(consumer.WithNameServer(a.nameServers), consumer.WithGroupName(a.name),
		consumer.WithInstance(a.name+"-receive"), consumer.WithCredentials(a.credentials))
	if err != nil {
		return err
	}
	if err := client.Subscribe(a.name, consumer.MessageSelector{}); err != nil {
		return err
	}
	if err := client.Start(); err != nil {
		return err
	}
	queue := &primitive.MessageQueue{Topic: a.name, BrokerName: "broker-0"}
	result, err := client.PullFrom(context.Background(), queue, 0, 1)
	if err == nil && result.Status != primitive.PullFound {
		return fmt.Errorf("pull status %d", result.Status)
	}
	return err
}

func (a attempt) report(step string, err error) {
	if err == nil {
		fmt.Println("RESULT", a.name, step, "ok")
	} else {
		fmt.Printf("RESULT %s %s %q\n", a.name, step, err)
	}
}

func main() {
	rlog.SetLogLevel("error")
	for _, argument := range os.Args[1:] {
		parts := strings.Split(argument, ",")
		a := attempt{parts[0], parts[1:2], primitive.Credentials{AccessKey: parts[3], SecretKey: parts[4]}}
		a.report("send", a.send())
		a.report("receive", a.receive())
	}
}

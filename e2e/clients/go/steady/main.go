// Command steady is a steady load by the official Go client with every setting at its default.
//
//	steady NAMESRV JOURNAL UNTIL TOPIC...
//
// It records each send and delivery in the format that the runner's unnoticed/journal.rs reads, and stops sending
// when the file UNTIL exists. A topic whose name ends in -ordered is sent by key and has two orderly consumers.
// A topic's consumer group has the same name.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

const (
	keys = 8
	pace = 50 * time.Millisecond
	// Long enough for two consumers that own one queue to be seen working at the same time.
	work = 5 * time.Millisecond
	// Ends a load whose runner has died.
	lifetime = 30 * time.Minute
)

type load struct {
	nameServers []string
	journal     *log.Logger
	until       string
}

func main() {
	rlog.SetLogLevel("warn")
	file, err := os.OpenFile(os.Args[2], os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	must(err)
	l := load{strings.Split(os.Args[1], ";"), log.New(file, "", 0), os.Args[3]}
	for _, topic := range os.Args[4:] {
		ordered := strings.HasSuffix(topic, "-ordered")
		l.consume(topic, 0, ordered)
		if ordered {
			l.consume(topic, 1, ordered)
		}
		go l.produce(topic, ordered)
	}
	fmt.Println("started")
	time.Sleep(lifetime)
}

func (l load) consume(topic string, number int, ordered bool) {
	// This client needs an instance name to run two consumers of one group in one process.
	c, err := rocketmq.NewPushConsumer(consumer.WithNameServer(l.nameServers), consumer.WithGroupName(topic),
		consumer.WithConsumerOrder(ordered), consumer.WithInstance(fmt.Sprintf("%s-%d", topic, number)))
	must(err)
	handle := func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, m := range messages {
			began := now()
			time.Sleep(work)
			l.journal.Printf("handled\t%s\t%s\t%d\t%d\t%d\t%d", topic, m.Body, m.Queue.QueueId, began, now(), number)
		}
		return consumer.ConsumeSuccess, nil
	}
	must(c.Subscribe(topic, consumer.MessageSelector{}, handle))
	must(c.Start())
}

// produce never repeats a send that failed.
func (l load) produce(topic string, ordered bool) {
	options := []producer.Option{producer.WithNameServer(l.nameServers), producer.WithGroupName(topic + "-producer")}
	if ordered {
		options = append(options, producer.WithQueueSelector(producer.NewHashQueueSelector()))
	}
	p, err := rocketmq.NewProducer(options...)
	must(err)
	must(p.Start())
	for number := 0; !exists(l.until); number++ {
		message := primitive.NewMessage(topic, []byte(strconv.Itoa(number)))
		if ordered {
			message.WithShardingKey(strconv.Itoa(number % keys))
		}
		began, failure := now(), ""
		if result, err := p.SendSync(context.Background(), message); err != nil {
			failure = strings.Join(strings.Fields("error: "+err.Error()), " ")
		} else if result.Status != primitive.SendOK {
			failure = fmt.Sprintf("the send's status is %d", result.Status)
		}
		l.journal.Printf("sent\t%s\t%d\t%d\t%d\t%d\t%s", topic, number, number%keys, began, now(), failure)
		time.Sleep(pace)
	}
	l.journal.Printf("stopped\t%s", topic)
}

func now() int64 {
	return time.Now().UnixMicro()
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Command steady is a steady load by the official Go client with every setting at its default.
//
//	steady NAMESRV JOURNAL UNTIL TOPIC...
//
// It records each send and delivery in the format that the runner's unnoticed/journal.rs reads, and stops sending
// when the file UNTIL exists. A topic whose name ends in -ordered is sent by key and has two orderly consumers.
// One that ends in -keyed has one such consumer, and the keys and the pace that Journal.java describes.
// A topic's consumer group has the same name.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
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
	// Replaces pace while the file "gentle" exists beside UNTIL.
	gentlePace = 150 * time.Millisecond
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
		l.consume(topic, 0, ordered || keyed(topic))
		if ordered {
			l.consume(topic, 1, ordered)
		}
		go l.produce(topic, ordered || keyed(topic))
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
			for keyed(topic) && exists(filepath.Join(filepath.Dir(l.until), "crawl")) {
				time.Sleep(time.Second)
			}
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
		key, pause := number%keys, pace
		if keyed(topic) {
			key, pause = number/2%[]int{16, 1000}[number%2], 20*time.Millisecond
		} else if exists(filepath.Join(filepath.Dir(l.until), "gentle")) {
			pause = gentlePace
		}
		message := primitive.NewMessage(topic, []byte(strconv.Itoa(number)))
		if ordered {
			message.WithShardingKey(strconv.Itoa(key))
		}
		began, failure := now(), ""
		if result, err := p.SendSync(context.Background(), message); err != nil {
			failure = strings.Join(strings.Fields("error: "+err.Error()), " ")
		} else if result.Status != primitive.SendOK {
			failure = fmt.Sprintf("the send's status is %d", result.Status)
		}
		l.journal.Printf("sent\t%s\t%d\t%d\t%d\t%d\t%s", topic, number, key, began, now(), failure)
		time.Sleep(pause)
	}
	l.journal.Printf("stopped\t%s", topic)
}

func keyed(topic string) bool {
	return strings.HasSuffix(topic, "-keyed")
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

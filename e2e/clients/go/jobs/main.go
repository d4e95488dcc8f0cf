// Command jobs runs the runner's jobs with the official Go client, with every setting at its default.
//
//	jobs JOURNAL
//
// The runner's fixtures/jobs.rs describes the orders on standard input, and the journal.
package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log"
	"math"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

const (
	threads   = 4
	bodyBytes = 1000
	crawl     = 500 * time.Millisecond
)

var (
	gate    int64 = math.MaxInt64
	journal *log.Logger
)

type job struct {
	name, topic string
	nameServers []string
	credentials primitive.Credentials
}

func main() {
	rlog.SetLogLevel("warn")
	file, err := os.OpenFile(os.Args[1], os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	journal = log.New(file, "", 0)
	fmt.Println("started")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if words[0] == "gate" {
			atomic.StoreInt64(&gate, number(words[1]))
			continue
		}
		j := job{name: words[1], topic: words[3], nameServers: strings.Split(words[2], ";")}
		if words[4] != "-" {
			j.credentials = primitive.Credentials{AccessKey: words[4], SecretKey: words[5]}
		}
		if words[0] == "send" {
			err = j.send(number(words[6]), number(words[7]))
		} else {
			err = j.consume(words[0] == "orderly")
		}
		if err != nil {
			j.write("error", err.Error())
		}
	}
}

// Each job has an instance name, because the clients of a process would otherwise share one set of credentials.
func (j job) send(left, perSecond int64) error {
	p, err := rocketmq.NewProducer(producer.WithNameServer(j.nameServers), producer.WithGroupName(j.name),
		producer.WithInstanceName(j.name), producer.WithCredentials(j.credentials))
	if err != nil {
		return err
	}
	if err := p.Start(); err != nil {
		return err
	}
	j.write("began", "")
	for thread := 0; thread < threads; thread++ {
		go func() {
			for atomic.AddInt64(&left, -1) >= 0 {
				next := time.After(threads * time.Second / time.Duration(perSecond))
				message := primitive.NewMessage(j.topic, bytes.Repeat([]byte("x"), bodyBytes))
				if result, err := p.SendSync(context.Background(), message); err != nil {
					j.write("error", err.Error())
				} else if result.Status != primitive.SendOK {
					j.write("error", fmt.Sprintf("the send's status is %d", result.Status))
				} else {
					j.write("done", "")
				}
				<-next
			}
		}()
	}
	return nil
}

func (j job) consume(ordered bool) error {
	c, err := rocketmq.NewPushConsumer(consumer.WithNameServer(j.nameServers), consumer.WithGroupName(j.name),
		consumer.WithInstance(j.name), consumer.WithCredentials(j.credentials), consumer.WithConsumerOrder(ordered))
	if err != nil {
		return err
	}
	handle := func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, m := range messages {
			label, _, _ := strings.Cut(string(m.Body), ".")
			if _, offset, _ := strings.Cut(label, "/"); number(offset) >= atomic.LoadInt64(&gate) {
				time.Sleep(crawl)
			}
			j.write("done", label)
		}
		return consumer.ConsumeSuccess, nil
	}
	if err := c.Subscribe(j.topic, consumer.MessageSelector{}, handle); err != nil {
		return err
	}
	j.write("began", "")
	return c.Start()
}

func (j job) write(event, text string) {
	journal.Printf("%s\t%s\t%d\t%s", j.name, event, time.Now().UnixMilli(), strings.Join(strings.Fields(text), " "))
}

func number(text string) int64 {
	value, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	return value
}

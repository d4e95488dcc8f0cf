// Loads NATS JetStream through its official client, with requests like those of `rocketmq bench`.
//
// Arguments: ADDRESS LOAD MESSAGES_TO_READ. Each line of input is the length of a run in milliseconds,
// and is answered with a line of JSON. A failed request ends the process.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	streams    = 8
	publishers = 64
	batchSize  = 16
	fetchSize  = 32
)

var body = make([]byte, 1024)

// A lane is one connection in a closed loop. It returns the messages that were acknowledged or received.
type lane func() int

type report struct {
	Seconds       float64          `json:"seconds"`
	Messages      int64            `json:"messages"`
	Requests      int              `json:"requests"`
	LatencyMicros map[string]int64 `json:"latency_micros"`
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("expected the arguments ADDRESS single|batch|read MESSAGES_TO_READ")
	}
	lanes := prepare(os.Args[1], os.Args[2], must(strconv.Atoi(os.Args[3])))
	fmt.Println("ready")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		duration := must(time.ParseDuration(input.Text() + "ms"))
		check(json.NewEncoder(os.Stdout).Encode(run(lanes, duration)))
	}
}

func prepare(address, load string, messages int) []lane {
	connect := func() jetstream.JetStream { return must(jetstream.New(must(nats.Connect(address)))) }
	admin := connect()
	var lanes []lane
	for index := range streams {
		stream := fmt.Sprint("bench", index)
		config := jetstream.StreamConfig{Name: stream, Storage: jetstream.FileStorage, Replicas: 1}
		must(admin.CreateStream(context.Background(), config))
		if load == "read" {
			lanes = append(lanes, reader(connect(), stream, messages/streams/fetchSize))
			continue
		}
		size, known := map[string]int{"single": 1, "batch": batchSize}[load]
		if !known {
			log.Fatal("unknown load: ", load)
		}
		for range publishers / streams {
			client := connect()
			lanes = append(lanes, func() int { return publish(client, stream, size) })
		}
	}
	return lanes
}

// publish sends messages back to back and then waits for all of their acknowledgements.
func publish(client jetstream.JetStream, subject string, messages int) int {
	pending := make([]jetstream.PubAckFuture, messages)
	for index := range pending {
		pending[index] = must(client.PublishAsync(subject, body))
	}
	for _, future := range pending {
		select {
		case <-future.Ok():
		case err := <-future.Err():
			log.Fatal(err)
		}
	}
	return messages
}

// reader fills a stream for this many fetches, and returns a lane that reads it again and again.
func reader(client jetstream.JetStream, stream string, fetches int) lane {
	for range fetches {
		publish(client, stream, fetchSize)
	}
	// A pull from RocketMQ is not acknowledged either, and stores no progress.
	config := jetstream.ConsumerConfig{
		AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true, InactiveThreshold: time.Hour,
	}
	var consumer jetstream.Consumer
	remaining := 0
	return func() int {
		if remaining == 0 {
			consumer = must(client.CreateConsumer(context.Background(), stream, config))
			remaining = fetches * fetchSize
		}
		batch := must(consumer.Fetch(fetchSize))
		received := 0
		for range batch.Messages() {
			received++
		}
		check(batch.Error())
		remaining -= received
		return received
	}
}

func run(lanes []lane, duration time.Duration) report {
	start := time.Now()
	micros := make([][]int64, len(lanes))
	var messages atomic.Int64
	var running sync.WaitGroup
	for index, step := range lanes {
		running.Go(func() {
			for len(micros[index]) == 0 || time.Since(start) < duration {
				before := time.Now()
				messages.Add(int64(step()))
				micros[index] = append(micros[index], time.Since(before).Microseconds())
			}
		})
	}
	running.Wait()
	seconds := time.Since(start).Seconds()
	sorted := slices.Concat(micros...)
	slices.Sort(sorted)
	count := len(sorted)
	return report{
		Seconds: seconds, Messages: messages.Load(), Requests: count,
		LatencyMicros: map[string]int64{
			"p50": sorted[count/2], "p99": sorted[count*99/100], "p999": sorted[count*999/1000], "max": sorted[count-1],
		},
	}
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

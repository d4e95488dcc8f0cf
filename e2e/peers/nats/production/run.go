package main

import (
	"crypto/rand"
	"encoding/binary"
	"log"
	"slices"
	"sync"
	"syscall"
	"time"
)

// These are the values of Run.java in e2e/peers/load, which explains them.
const (
	window    = 4000
	pauseMin  = 200 * time.Microsecond
	patience  = 30 * time.Second
	bodyBytes = 1024
)

// What has happened to a message.
const (
	acknowledged = 1 << iota
	consumed
)

// A run is the account of its messages. A body starts with the run's number, the message's number and the time
// at which it was due.
type run struct {
	number uint32
	start  time.Time
	// Holds a token for each message that is still open.
	open chan struct{}

	lock   sync.Mutex
	states []uint8
	micros []int64
}

type report struct {
	Seconds       float64          `json:"seconds"`
	Messages      int              `json:"messages"`
	Unanswered    int              `json:"unanswered"`
	Unconsumed    int              `json:"unconsumed"`
	LatencyMicros map[string]int64 `json:"latency_micros,omitempty"`
}

func newRun(number uint32) *run {
	return &run{number: number, start: time.Now(), open: make(chan struct{}, window)}
}

// perform sends at a rate, or with a rate of 0 whenever the window has room.
func (r *run) perform(send func([]byte), duration time.Duration, rate int64) report {
	template := make([]byte, bodyBytes)
	must(rand.Read(template))
	for index := int64(0); r.awaitRoom(); index++ {
		now := time.Since(r.start)
		due := now
		if rate > 0 {
			due = time.Duration(index * int64(time.Second) / rate)
		}
		if due >= duration || now >= 2*duration {
			<-r.open
			break
		}
		for ; now < due; now = time.Since(r.start) {
			// time.Sleep would round up to a millisecond. The loop repeats a pause that a signal has interrupted.
			pause := syscall.NsecToTimespec(int64(max(due-now, pauseMin)))
			_ = syscall.Nanosleep(&pause, nil)
		}
		body := slices.Clone(template)
		binary.BigEndian.PutUint32(body, r.number)
		binary.BigEndian.PutUint32(body[4:], uint32(index))
		binary.BigEndian.PutUint64(body[8:], uint64(due))
		r.lock.Lock()
		r.states = append(r.states, 0)
		r.lock.Unlock()
		send(body)
	}
	for deadline := time.Now().Add(patience); len(r.open) > 0 && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
	return r.report()
}

// awaitRoom takes a place in the window. It returns false if the wait was in vain.
func (r *run) awaitRoom() bool {
	if len(r.open) < window {
		r.open <- struct{}{}
		return true
	}
	select {
	case r.open <- struct{}{}:
		return true
	case <-time.After(patience):
		return false
	}
}

func (r *run) answered(body []byte, err error) {
	if err == nil {
		r.record(body, acknowledged)
	} else if binary.BigEndian.Uint32(body) == r.number {
		log.Print(err)
		<-r.open
	}
}

func (r *run) received(body []byte) {
	r.record(body, consumed)
}

// record ignores a message of an earlier run, a repeated one and a truncated one.
func (r *run) record(body []byte, event uint8) {
	if len(body) != bodyBytes || binary.BigEndian.Uint32(body) != r.number {
		return
	}
	r.lock.Lock()
	defer r.lock.Unlock()
	state := &r.states[binary.BigEndian.Uint32(body[4:])]
	if *state&event != 0 {
		return
	}
	if event == consumed {
		due := time.Duration(binary.BigEndian.Uint64(body[8:]))
		r.micros = append(r.micros, (time.Since(r.start) - due).Microseconds())
	}
	if *state |= event; *state == acknowledged|consumed {
		<-r.open
	}
}

func (r *run) report() report {
	r.lock.Lock()
	defer r.lock.Unlock()
	result := report{Seconds: time.Since(r.start).Seconds()}
	for _, state := range r.states {
		switch state {
		case acknowledged | consumed:
			result.Messages++
		case acknowledged:
			result.Unconsumed++
		default:
			result.Unanswered++
		}
	}
	slices.Sort(r.micros)
	if sorted, count := r.micros, len(r.micros); count > 0 {
		result.LatencyMicros = map[string]int64{
			"p50": sorted[count/2], "p99": sorted[count*99/100], "p999": sorted[count*999/1000], "max": sorted[count-1],
		}
	}
	return result
}

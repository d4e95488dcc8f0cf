// Package settings holds what the producer and the consumer share.
package settings

import (
	"os"
	"strings"
)

// Topic is the topic of the examples.
const Topic = "orders"

// NameServers returns the addresses in NAMESRV_ADDR, or the address of `rocketmq up`.
func NameServers() []string {
	list := os.Getenv("NAMESRV_ADDR")
	if list == "" {
		list = "127.0.0.1:9876"
	}
	addresses := strings.Split(list, ";")
	for i, address := range addresses {
		// The client rejects a host name without this prefix. It removes the prefix before it connects.
		addresses[i] = "http://" + address
	}
	return addresses
}

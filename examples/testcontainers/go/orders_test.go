package example

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/stretchr/testify/require"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/exec"
	"github.com/testcontainers/testcontainers-go/wait"
)

// dockerHost returns where Docker publishes ports. The RocketMQ client takes an address, but no host name.
func dockerHost(t *testing.T) netip.Addr {
	provider, err := testcontainers.NewDockerProvider()
	require.NoError(t, err)
	defer provider.Close()
	name, err := provider.DaemonHost(t.Context())
	require.NoError(t, err)
	addresses, err := net.DefaultResolver.LookupNetIP(t.Context(), "ip4", name)
	require.NoError(t, err)
	return addresses[0].Unmap()
}

// startRocketMQ runs a whole cluster on random ports, and returns its NameServers.
func startRocketMQ(t *testing.T, topic string) []string {
	docker := dockerHost(t)
	// Clients need no credentials, so the ports stay on loopback unless Docker runs elsewhere, as it often does in CI.
	bind := netip.IPv4Unspecified()
	if docker.IsLoopback() {
		bind = docker
	}
	ports := []string{"19876/tcp", "10911/tcp", "5556/tcp"}
	mq, err := testcontainers.Run(t.Context(), cmp.Or(os.Getenv("ROCKETMQ_IMAGE"), "localhost/rocketmq:0.6.0"),
		testcontainers.WithCmd("up", "--container"),
		testcontainers.WithExposedPorts(ports...),
		testcontainers.WithHostConfigModifier(func(host *container.HostConfig) {
			host.PortBindings = network.PortMap{}
			for _, port := range ports {
				host.PortBindings[network.MustParsePort(port)] = []network.PortBinding{{HostIP: bind}}
			}
		}),
		testcontainers.WithWaitStrategy(wait.ForHTTP("/readyz").WithPort("5556/tcp")),
	)
	testcontainers.CleanupContainer(t, mq)
	require.NoError(t, err)

	address := func(port string) string {
		mapped, err := mq.MappedPort(t.Context(), port)
		require.NoError(t, err)
		return net.JoinHostPort(docker.String(), mapped.Port())
	}
	admin := func(words ...string) {
		code, output, err := mq.Exec(t.Context(), append([]string{"rocketmq", "admin"}, words...), exec.Multiplexed())
		require.NoError(t, err)
		text, _ := io.ReadAll(output)
		require.Zero(t, code, string(text))
	}
	admin("advertise", "10911="+address("10911/tcp"))
	admin("topic", "create", topic)
	return []string{address("19876/tcp")}
}

func TestAnOrderArrives(t *testing.T) {
	nameServers := startRocketMQ(t, "orders")

	checkout, err := rocketmq.NewProducer(producer.WithNameServer(nameServers))
	require.NoError(t, err)
	require.NoError(t, checkout.Start())
	defer checkout.Shutdown()
	_, err = checkout.SendSync(t.Context(), primitive.NewMessage("orders", []byte("order 1")))
	require.NoError(t, err)

	billing, err := rocketmq.NewPushConsumer(consumer.WithNameServer(nameServers), consumer.WithGroupName("billing"))
	require.NoError(t, err)
	received := make(chan string, 1)
	require.NoError(t, billing.Subscribe("orders", consumer.MessageSelector{},
		func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			received <- string(messages[0].Body)
			return consumer.ConsumeSuccess, nil
		}))
	require.NoError(t, billing.Start())
	defer billing.Shutdown()

	select {
	case body := <-received:
		require.Equal(t, "order 1", body)
	case <-time.After(time.Minute):
		t.Fatal("no order arrived")
	}
}

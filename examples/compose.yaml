# docker compose -f examples/compose.yaml up --wait
#
# Other services of this file use rocketmq:9876 (remoting) or rocketmq:8081 (gRPC).
#
# ROCKETMQ_PORT_PREFIX=20 publishes 20876, 20911, 20081 and 20090 instead, for a second project on one host.
# ROCKETMQ_HOST is the IPv4 address on which Docker's host publishes them.
services:
  rocketmq:
    image: ${ROCKETMQ_IMAGE:-localhost/rocketmq:0.6.0}
    command:
      - up
      - --container
      # Remoting clients send to this address, so it must be the one that is published for 10911.
      - --advertise=10911=${ROCKETMQ_HOST:-127.0.0.1}:${ROCKETMQ_PORT_PREFIX:-10}911
      - /etc/rocketmq.yaml
    # Clients need no credentials, so keep these on loopback or a private network.
    ports:
      - ${ROCKETMQ_HOST:-127.0.0.1}:${ROCKETMQ_PORT_PREFIX:-9}876:19876    # the NameServer's port for the host
      - ${ROCKETMQ_HOST:-127.0.0.1}:${ROCKETMQ_PORT_PREFIX:-10}911:10911   # the broker
      - ${ROCKETMQ_HOST:-127.0.0.1}:${ROCKETMQ_PORT_PREFIX:-8}081:8081     # gRPC
      - ${ROCKETMQ_HOST:-127.0.0.1}:${ROCKETMQ_PORT_PREFIX:-8}090:8090     # the console
    volumes:
      - data:/data
      - ./orders.yaml:/etc/rocketmq.yaml:ro
    healthcheck:
      test: [CMD, rocketmq, health, "http://127.0.0.1:5556/readyz"]
      interval: 2s
      start_period: 1m
    stop_grace_period: 1m
volumes:
  data:

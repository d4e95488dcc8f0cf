"""Prints the messages of the topic "orders" until Ctrl-C, over gRPC."""

import os

from rocketmq import ClientConfiguration, Credentials, FilterExpression, SimpleConsumer

BATCH_SIZE = 16
# A message that is not acknowledged within this time is delivered again.
INVISIBLE_SECONDS = 30


def main():
    configuration = ClientConfiguration(os.environ.get("GRPC_ADDR", "127.0.0.1:8081"), Credentials())
    consumer = SimpleConsumer(configuration, "billing-python", {"orders": FilterExpression()})
    consumer.startup()
    print("waiting for messages", flush=True)
    try:
        while True:
            for message in consumer.receive(BATCH_SIZE, INVISIBLE_SECONDS) or []:
                print(f"received {message.message_id}: {message.body.decode()}", flush=True)
                consumer.ack(message)
    except KeyboardInterrupt:
        pass
    finally:
        consumer.shutdown()


if __name__ == "__main__":
    main()

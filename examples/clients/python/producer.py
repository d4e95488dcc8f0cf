"""Sends three messages to the topic "orders" over gRPC."""

import os

from rocketmq import ClientConfiguration, Credentials, Message, Producer


def main():
    configuration = ClientConfiguration(os.environ.get("GRPC_ADDR", "127.0.0.1:8081"), Credentials())
    producer = Producer(configuration, ("orders",))
    producer.startup()
    try:
        for number in range(1, 4):
            body = f"order {number} from python"
            message = Message()
            message.topic = "orders"
            message.tag = "created"
            message.keys = f"order-{number}"
            message.body = body.encode()

            receipt = producer.send(message)
            print(f"sent {receipt.message_id}: {body}")
    finally:
        producer.shutdown()


if __name__ == "__main__":
    main()

"""Gives each of three chat sessions its own lite topic under "sessions", and follows two of them.

Start the cluster first: rocketmq up examples/lite-topics.yaml
"""

import os
import queue

from rocketmq import (
    ClientConfiguration,
    ConsumeResult,
    Credentials,
    LitePushConsumer,
    Message,
    MessageListener,
    Producer,
)

PARENT = "sessions"
GROUP = "agents"
SESSIONS = ("chat-1", "chat-2", "chat-3")
FOLLOWED = SESSIONS[:2]
TURNS = 3


class Inbox(MessageListener):
    def __init__(self):
        self.messages = queue.Queue()

    def consume(self, message):
        self.messages.put(message)
        return ConsumeResult.SUCCESS


def main():
    configuration = ClientConfiguration(os.environ.get("GRPC_ADDR", "127.0.0.1:8081"), Credentials())
    inbox = Inbox()
    consumer = LitePushConsumer(configuration, GROUP, PARENT, inbox)
    producer = Producer(configuration, (PARENT,))
    consumer.startup()
    producer.startup()
    try:
        # A subscription belongs to this client. Another client of the group can follow other sessions.
        for session in FOLLOWED:
            consumer.subscribe_lite(session)
        # Client 5.1.2 sends the names correctly only with its whole set, which it does by itself every 30 s.
        consumer.subscribe_lite_all()

        for turn in range(1, TURNS + 1):
            for session in SESSIONS:
                message = Message()
                message.topic = PARENT
                # The first message creates the lite topic.
                message.lite_topic = session
                message.body = f"turn {turn}".encode()
                producer.send(message)

        for _ in range(TURNS * len(FOLLOWED)):
            message = inbox.messages.get(timeout=60)
            print(f"received {message.lite_topic}: {message.body.decode()}", flush=True)
    finally:
        producer.shutdown()
        consumer.shutdown()


if __name__ == "__main__":
    main()

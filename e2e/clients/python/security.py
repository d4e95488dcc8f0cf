"""The Python client with credentials. e2e/src/suite/security/probe.rs describes the arguments and the output."""

import logging.handlers
import os
import sys

from rocketmq import ClientConfiguration, Credentials, FilterExpression, Message, Producer, SimpleConsumer


def send(configuration: ClientConfiguration, name: str, tls: bool) -> None:
    producer = Producer(configuration, (name,), tls_enable=tls)
    producer.startup()
    message = Message()
    message.topic = name
    message.body = b"probe"
    producer.send(message)


def receive(configuration: ClientConfiguration, name: str, tls: bool) -> None:
    consumer = SimpleConsumer(configuration, name, {name: FilterExpression()}, tls_enable=tls)
    consumer.startup()
    consumer.ack(consumer.receive(1, 60)[0])


def main() -> None:
    # The client only logs why a route was refused.
    log = logging.handlers.BufferingHandler(capacity=1000)
    log.setLevel(logging.ERROR)
    logging.getLogger("rocketmq-python-client").addHandler(log)
    for attempt in sys.argv[1:]:
        name, address, transport, user, password = attempt.split(",")
        configuration = ClientConfiguration(address, Credentials(user, password))
        for step in (send, receive):
            outcome = "ok"
            log.flush()
            try:
                step(configuration, name, transport == "tls")
            except Exception as error:  # noqa: BLE001 - the runner judges every failure
                outcome = repr([error, *(record.getMessage() for record in log.buffer)])
            print("RESULT", name, step.__name__, outcome, flush=True)
    # The clients' threads would keep the process alive.
    os._exit(0)


if __name__ == "__main__":
    main()

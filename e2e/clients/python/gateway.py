"""The official Python client of gRPC through the gateway of a running cluster.

GRPC_ADDR, ROCKETMQ_BIN and NAMESRV_ADDR say where. Every test is a function; what came of it is told in
the lines of `go test -json`. With an argument only tests run whose name holds it.
"""

import json
import os
import subprocess
import sys
import threading
import time
import traceback
from unittest import SkipTest

from rocketmq import (
    ClientConfiguration,
    ConsumeResult,
    Credentials,
    FilterExpression,
    LitePushConsumer,
    LiteSimpleConsumer,
    Message,
    MessageListener,
    Producer,
    PushConsumer,
    SimpleConsumer,
    TransactionChecker,
    TransactionResolution,
)
from rocketmq.grpc_protocol import FilterType
from rocketmq.v5.exception import LiteSubscriptionQuotaExceededException

# Long enough for a busy computer: nothing waits for it unless something is broken.
LIMIT = 90
COUNT = 50
RUN = time.time_ns() % 1_000_000_000
numbers = iter(range(1_000_000))
opened = []


def unique(what):
    return f"e2e-python-{what}-{RUN}-{next(numbers)}"


def admin(*arguments):
    return subprocess.run([os.environ["ROCKETMQ_BIN"], "admin", *arguments], check=True, capture_output=True).stdout


def new_topic(kind):
    topic = unique("topic")
    admin("topic", "create", topic, "-q", "4", "-a", f"message.type={kind}")
    return topic


def new_group(ordered="false"):
    group = unique("group")
    admin("group", "create", group, "--ordered", ordered)
    return group


def configuration():
    return ClientConfiguration(os.environ["GRPC_ADDR"], Credentials(), request_timeout=10)


def started(client):
    client.startup()
    opened.append(client)
    return client


def producer(topic):
    return started(Producer(configuration(), (topic,)))


def simple(group, topic, expression=None):
    """A consumer whose group has begun: what is sent from now on is received."""
    consumer = started(SimpleConsumer(configuration(), group, {topic: expression or FilterExpression()}, await_duration=5))
    assert not consumer.receive(1, 15)
    return consumer


def message(topic, body, tag=None, group=None):
    it = Message()
    it.topic = topic
    it.body = body.encode()
    if tag:
        it.tag = tag
    if group:
        it.message_group = group
    return it


def receive(consumer, count, invisible=15):
    got, deadline = [], time.monotonic() + LIMIT
    while len(got) < count:
        assert time.monotonic() < deadline, f"{len(got)} of {count} messages came"
        for it in consumer.receive(32, invisible) or []:
            got.append(it)
            consumer.ack(it)
    return got


def wait_for(condition, what):
    deadline = time.monotonic() + LIMIT
    while not condition():
        assert time.monotonic() < deadline, f"not within {LIMIT} s: {what}"
        time.sleep(0.05)


class Inbox(MessageListener):
    def __init__(self):
        self.lock = threading.Lock()
        self.messages = []

    def consume(self, message):
        with self.lock:
            self.messages.append((message.message_group or message.lite_topic, message.body.decode()))
        return ConsumeResult.SUCCESS

    def numbers(self):
        """The bodies of each message group or lite topic, in the order of their arrival."""
        found = {}
        with self.lock:
            for name, body in self.messages:
                found.setdefault(name, []).append(int(body))
        return found


def test_a_message_comes_back_with_its_parts():
    topic, group = new_topic("NORMAL"), new_group()
    consumer = simple(group, topic)
    sent = message(topic, "body", tag="tag")
    sent.keys = "k1"
    sent.add_property("colour", "blue")
    receipt = producer(topic).send(sent)
    got = receive(consumer, 1)[0]
    assert got.message_id == receipt.message_id
    assert got.body == b"body" and got.tag == "tag"
    assert got.properties == {"colour": "blue"}, got.properties


def test_a_tag_filter_lets_only_its_messages_through():
    topic, group = new_topic("NORMAL"), new_group()
    consumer = simple(group, topic, FilterExpression("red"))
    sender = producer(topic)
    for tag in ("blue", "red"):
        sender.send(message(topic, tag, tag=tag))
    assert receive(consumer, 1)[0].body == b"red"


def test_an_sql_filter_selects_by_property() -> None:
    topic, group = new_topic("NORMAL"), new_group()
    consumer = simple(group, topic, FilterExpression("amount > 9", FilterType.SQL))
    sender = producer(topic)
    for amount in ("9", "many", "10"):
        sent = message(topic, amount)
        sent.add_property("amount", amount)
        sender.send(sent)
    assert [it.body for it in receive(consumer, 1)] == [b"10"]


def test_a_push_consumer_gets_every_message():
    topic, group, inbox = new_topic("NORMAL"), new_group(), Inbox()
    simple(group, topic)
    started(PushConsumer(configuration(), group, inbox, {topic: FilterExpression()}))
    sender = producer(topic)
    sent = {f"m{i}" for i in range(COUNT)}
    for body in sorted(sent):
        sender.send(message(topic, body))
    wait_for(lambda: {body for _, body in inbox.messages} == sent, "every message")


def test_a_timer_is_not_early_and_a_recalled_one_does_not_come() -> None:
    topic = new_topic("DELAY")
    consumer, sender = simple(new_group(), topic), producer(topic)
    due = int(time.time()) + 7
    recalled, kept = message(topic, "recalled"), message(topic, "kept")
    recalled.delivery_timestamp, kept.delivery_timestamp = due - 1, due
    sender.recall_message(topic, sender.send(recalled).recall_handle)
    sender.send(kept)
    assert [it.body for it in receive(consumer, 1)] == [b"kept"]
    assert time.time() >= due


def test_the_highest_priority_is_received_first() -> None:
    topic = new_topic("PRIORITY")
    consumer, sender = simple(new_group(), topic), producer(topic)
    for priority in (1, 3, 2):
        sent = message(topic, str(priority))
        sent.priority = priority
        sender.send(sent)
    assert [it.body for it in receive(consumer, 3)] == [b"3", b"2", b"1"]


def test_messages_of_a_group_come_in_order():
    topic, group, inbox = new_topic("FIFO"), new_group("true"), Inbox()
    simple(group, topic)
    started(PushConsumer(configuration(), group, inbox, {topic: FilterExpression()}))
    sender = producer(topic)
    for i in range(20):
        for name in ("a", "b"):
            sender.send(message(topic, str(i), group=name))
    wait_for(lambda: len(inbox.messages) >= 40, "every message")
    for name in ("a", "b"):
        assert [int(body) for group, body in inbox.messages if group == name] == list(range(20)), inbox.messages


class LiteParent:
    """A parent topic, a group that is bound to it, and a producer. The clients keep their default settings."""

    def __init__(self):
        self.topic, self.group = new_topic("LITE"), unique("group")
        admin("group", "create", self.group, "--ordered", "true", "--lite-parent", self.topic)
        self.defaults = ClientConfiguration(os.environ["GRPC_ADDR"], Credentials())
        self.producer = started(Producer(self.defaults, (self.topic,)))

    def send(self, lite_topic, number):
        sent = message(self.topic, str(number))
        sent.lite_topic = lite_topic
        self.producer.send(sent)

    def push(self, inbox):
        return started(LitePushConsumer(self.defaults, self.group, self.topic, inbox))

    def wait_until_acknowledged(self):
        wait_for(lambda: json.loads(admin("lite", "lag", self.group, "-o", "json"))["lag"] == 0, "no lag")


def subscribe(consumer, *lite_topics):
    for name in lite_topics:
        consumer.subscribe_lite(name)
    # Client 5.1.2 has sent each character as a name of its own. Its whole set has the right names.
    consumer.subscribe_lite_all()


def test_each_client_receives_its_own_lite_topics_in_order() -> None:
    parent, first, second = LiteParent(), Inbox(), Inbox()
    one, two = parent.push(first), parent.push(second)
    parent.send("alpha", 0)
    subscribe(one, "alpha", "beta")
    subscribe(two, "gamma")
    for number in range(1, COUNT):
        for name in ("alpha", "beta", "gamma"):
            parent.send(name, number)
    wait_for(lambda: len(first.messages) + len(second.messages) > 3 * (COUNT - 1), "every message")
    parent.wait_until_acknowledged()

    one.unsubscribe_lite("beta")
    parent.send("beta", COUNT)
    parent.send("alpha", COUNT)
    wait_for(lambda: COUNT in first.numbers()["alpha"], "the last message of alpha")
    subscribe(two, "beta")
    wait_for(lambda: "beta" in second.numbers(), "the rest of beta")
    assert first.numbers() == {"alpha": list(range(COUNT + 1)), "beta": list(range(1, COUNT))}, first.numbers()
    assert second.numbers() == {"beta": [COUNT], "gamma": list(range(1, COUNT))}, second.numbers()


def test_a_simple_consumer_receives_a_lite_topic_in_order() -> None:
    if os.environ.get("E2E_AGAINST") == "java":
        raise SkipTest("Java 5.5.0 has no lite simple consumers")
    parent = LiteParent()
    consumer = started(LiteSimpleConsumer(parent.topic, parent.defaults, parent.group))

    def is_subscribed():
        # This consumer starts before it has its settings, and its quota is 0 until then.
        try:
            subscribe(consumer, "alpha")
        except LiteSubscriptionQuotaExceededException:
            return False
        return True

    wait_for(is_subscribed, "the consumer's settings")
    for number in range(COUNT):
        parent.send("alpha", number)
        parent.send("beta", number)
    got = [(it.lite_topic, int(it.body)) for it in receive(consumer, COUNT)]
    assert got == [("alpha", number) for number in range(COUNT)], got


class CommitWhenAsked(TransactionChecker):
    def check(self, message: Message) -> TransactionResolution:
        return TransactionResolution.COMMIT


def test_only_committed_transactions_arrive() -> None:
    topic = new_topic("TRANSACTION")
    consumer = simple(new_group(), topic)
    sender = started(Producer(configuration(), (topic,), checker=CommitWhenAsked()))
    transactions = {body: sender.begin_transaction() for body in ("dropped", "committed", "checked")}
    for body, transaction in transactions.items():
        sender.send(message(topic, body), transaction)
    transactions["dropped"].rollback()
    transactions["committed"].commit()
    assert sorted(it.body for it in receive(consumer, 2)) == [b"checked", b"committed"]


def event(action, name, output=None):
    line = {"Action": action, "Test": name}
    if output:
        line["Output"] = output
    print(json.dumps(line) + "\n", end="", flush=True)


def main():
    only = sys.argv[1] if len(sys.argv) > 1 else ""
    tests = [(name, it) for name, it in globals().items() if name.startswith("test_") and only in name]
    if len(tests) > 1 and only not in dict(tests):
        # They mostly wait. A process for each: clients of one process share their connection.
        children = [subprocess.Popen([sys.executable, __file__, name]) for name, _ in tests]
        codes = [child.wait() for child in children]
        sys.exit(1 if any(codes) else 0)
    failed = False
    for name, test in tests:
        try:
            test()
            event("pass", name)
        except SkipTest:
            event("skip", name)
        except Exception:  # noqa: BLE001 - every failure is a result
            failed = True
            event("output", name, traceback.format_exc())
            event("fail", name)
        while opened:
            opened.pop().shutdown()
    # Threads of the client may outlive its shutdown.
    sys.stdout.flush()
    os._exit(1 if failed else 0)


if __name__ == "__main__":
    main()

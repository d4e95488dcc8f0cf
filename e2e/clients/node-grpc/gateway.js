// The official Node client of gRPC against a gateway. Each outcome is one line, as `go test -json`
// writes it. An argument runs only the tests whose name holds it.
'use strict';

const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const {
  ConsumeResult, FilterExpression, LitePushConsumerBuilder, Producer, PushConsumer, SimpleConsumer,
} = require('rocketmq-client-nodejs');
const { FilterType, TransactionResolution } = require('rocketmq-client-nodejs/proto/apache/rocketmq/v2/definition_pb');

// Long enough for a busy computer: nothing waits for it unless something is broken.
const LIMIT_MILLIS = 90_000;
const COUNT = 50;
const run = `${process.pid}-${Date.now() % 1_000_000_000}`;
const silent = { info() {}, warn() {}, error() {}, debug() {} };
const opened = [];
let number = 0;

const unique = (what) => `e2e-node-${what}-${run}-${number++}`;
const admin = (...line) => execFileSync(process.env.ROCKETMQ_BIN, ['admin', ...line]);
const progress = (group) => JSON.parse(admin('group', 'progress', group, '-o', 'json'));
const pause = (millis) => new Promise((done) => setTimeout(done, millis));
const defaults = () => ({ endpoints: process.env.GRPC_ADDR, namespace: '', logger: silent });
const options = () => ({ ...defaults(), requestTimeout: 10_000 });
const range = (first, end) => Array.from({ length: end - first }, (_, at) => first + at);

function newTopic(kind) {
  const topic = unique('topic');
  admin('topic', 'create', topic, '-q', '4', '-a', `message.type=${kind}`);
  return topic;
}

function newGroup(ordered = 'false') {
  const group = unique('group');
  admin('group', 'create', group, '--ordered', ordered);
  return group;
}

async function started(client) {
  await client.startup();
  opened.push(client);
  return client;
}

const producer = (topic) => started(new Producer({ ...options(), topics: [topic] }));

/** A consumer whose group has begun: what is sent from now on is received. */
async function simple(group, topic, filter = '*') {
  const subscriptions = new Map([[topic, filter]]);
  const consumer = await started(
    new SimpleConsumer({ ...options(), consumerGroup: group, subscriptions, awaitDuration: 5_000 }),
  );
  assert.equal((await consumer.receive(1)).length, 0);
  return consumer;
}

async function receive(consumer, count) {
  const got = [];
  const deadline = Date.now() + LIMIT_MILLIS;
  while (got.length < count) {
    assert(Date.now() < deadline, `${got.length} of ${count} messages came`);
    for (const message of await consumer.receive(32)) {
      got.push(message);
      await consumer.ack(message);
    }
  }
  return got;
}

async function until(reached, what) {
  const deadline = Date.now() + LIMIT_MILLIS;
  while (!reached()) {
    assert(Date.now() < deadline, `not within ${LIMIT_MILLIS} ms: ${what}`);
    await pause(20);
  }
}

/** A push consumer that keeps what it gets. */
async function push(group, topic) {
  const inbox = [];
  const messageListener = {
    async consume(message) {
      inbox.push([message.messageGroup, message.body.toString()]);
      return ConsumeResult.SUCCESS;
    },
  };
  const subscriptions = new Map([[topic, '*']]);
  await started(
    new PushConsumer({ ...options(), consumerGroup: group, subscriptions, messageListener }),
  );
  return inbox;
}

/** A lite push consumer with default settings, and the bodies that it got from each lite topic. */
async function litePush(group, parent) {
  const inbox = {};
  const consume = async (message) => {
    (inbox[message.liteTopic] ??= []).push(Number(message.body));
    return ConsumeResult.SUCCESS;
  };
  const builder = new LitePushConsumerBuilder().setClientConfiguration(defaults()).setMessageListener({ consume });
  const consumer = await builder.setConsumerGroup(group).bindTopic(parent).build();
  opened.push(consumer);
  return [consumer, inbox];
}

const tests = {
  async 'a message comes back with its parts'() {
    const [topic, group] = [newTopic('NORMAL'), newGroup()];
    const consumer = await simple(group, topic);
    const sender = await producer(topic);
    const properties = new Map([['colour', 'blue']]);
    const sent = { topic, tag: 'tag', keys: ['k1'], properties, body: Buffer.from('body') };
    const receipt = await sender.send(sent);
    const [got] = await receive(consumer, 1);
    assert.equal(got.messageId, receipt.messageId);
    assert.deepEqual([got.body.toString(), got.tag, got.keys], ['body', 'tag', ['k1']]);
    assert.equal(got.properties.get('colour'), 'blue');
    assert(!got.corrupted);
  },

  async 'an SQL filter selects by property'() {
    const [topic, group] = [newTopic('NORMAL'), newGroup()];
    const consumer = await simple(group, topic, new FilterExpression('amount > 9', FilterType.SQL));
    const sender = await producer(topic);
    for (const amount of ['9', 'many', '10']) {
      await sender.send({ topic, properties: new Map([['amount', amount]]), body: Buffer.from(amount) });
    }
    assert.deepEqual((await receive(consumer, 1)).map((got) => got.body.toString()), ['10']);
  },

  async 'a push consumer gets every message'() {
    const [topic, group] = [newTopic('NORMAL'), newGroup()];
    await simple(group, topic);
    const inbox = await push(group, topic);
    const sender = await producer(topic);
    const sent = new Set(Array.from({ length: COUNT }, (_, at) => `m${at}`));
    for (const body of sent) await sender.send({ topic, body: Buffer.from(body) });
    await until(() => new Set(inbox.map(([, body]) => body)).size === COUNT, 'every message');
    // The simple consumer that began the group, and the push consumer.
    await until(() => progress(group).members.length === 2, 'the broker knows both consumers');
    await until(() => progress(group).lag === 0, 'nothing is left to consume');
  },

  async 'a timer is not early and a recalled one does not come'() {
    const topic = newTopic('DELAY');
    const [consumer, sender] = [await simple(newGroup(), topic), await producer(topic)];
    const due = Date.now() + 7_000;
    const send = (body, at) => sender.send({ topic, body: Buffer.from(body), deliveryTimestamp: new Date(at) });
    await sender.recallMessage(topic, (await send('recalled', due - 1_000)).recallHandle);
    await send('kept', due);
    assert.deepEqual((await receive(consumer, 1)).map((got) => got.body.toString()), ['kept']);
    assert(Date.now() >= due);
  },

  async 'the highest priority is received first'() {
    const topic = newTopic('PRIORITY');
    const [consumer, sender] = [await simple(newGroup(), topic), await producer(topic)];
    for (const priority of [1, 3, 2]) await sender.send({ topic, priority, body: Buffer.from('x') });
    assert.deepEqual((await receive(consumer, 3)).map((got) => got.priority), [3, 2, 1]);
  },

  async 'only committed transactions arrive'() {
    const topic = newTopic('TRANSACTION');
    const consumer = await simple(newGroup(), topic);
    const checker = { check: async () => TransactionResolution.COMMIT };
    const sender = await started(new Producer({ ...options(), topic, checker }));
    const begin = async (body) => {
      const transaction = sender.beginTransaction();
      await sender.send({ topic, body: Buffer.from(body) }, transaction);
      return transaction;
    };
    await (await begin('dropped')).rollback();
    await (await begin('committed')).commit();
    await begin('checked');
    assert.deepEqual((await receive(consumer, 2)).map((got) => got.body.toString()).sort(), ['checked', 'committed']);
  },

  async 'messages of a group come in order'() {
    const [topic, group] = [newTopic('FIFO'), newGroup('true')];
    await simple(group, topic);
    const inbox = await push(group, topic);
    const sender = await producer(topic);
    for (let at = 0; at < 20; at++) {
      for (const messageGroup of ['a', 'b']) {
        await sender.send({ topic, messageGroup, body: Buffer.from(`${at}`) });
      }
    }
    await until(() => inbox.length >= 40, 'every message');
    const wanted = Array.from({ length: 20 }, (_, at) => `${at}`);
    for (const name of ['a', 'b']) {
      assert.deepEqual(inbox.filter(([group]) => group === name).map(([, body]) => body), wanted);
    }
  },

  async 'each client receives its own lite topics in order'() {
    const [topic, group] = [newTopic('LITE'), unique('group')];
    admin('group', 'create', group, '--ordered', 'true', '--lite-parent', topic);
    const sender = await started(new Producer({ ...defaults(), topics: [topic] }));
    const send = (liteTopic, at) => sender.send({ topic, liteTopic, body: Buffer.from(`${at}`) });
    const [[one, first], [two, second]] = [await litePush(group, topic), await litePush(group, topic)];
    await send('a', 0);
    await one.subscribeLite('a');
    await one.subscribeLite('b');
    await two.subscribeLite('c');
    for (const at of range(1, COUNT)) {
      for (const name of 'abc') await send(name, at);
    }
    await until(() => [first.a, first.b, second.c].every((got) => got?.includes(COUNT - 1)), 'every message');
    await until(() => JSON.parse(admin('lite', 'lag', group, '-o', 'json')).lag === 0, 'no lag');

    await one.unsubscribeLite('b');
    await send('b', COUNT);
    await send('a', COUNT);
    await until(() => first.a.includes(COUNT), 'the last message of a');
    await two.subscribeLite('b');
    await until(() => second.b, 'the rest of b');
    assert.deepEqual(first, { a: range(0, COUNT + 1), b: range(1, COUNT) });
    assert.deepEqual(second, { b: [COUNT], c: range(1, COUNT) });
  },
};

async function main() {
  const only = process.argv[2] ?? '';
  let failed = false;
  const say = (event) => process.stdout.write(`${JSON.stringify(event)}\n`);
  const play = async ([Test, test]) => {
    try {
      await test();
      say({ Action: 'pass', Test });
    } catch (error) {
      failed = true;
      say({ Action: 'output', Test, Output: `${error.stack}` });
      say({ Action: 'fail', Test });
    }
  };
  // They mostly wait, and each has topics and groups of its own.
  await Promise.all(Object.entries(tests).filter(([name]) => name.includes(only)).map(play));
  await Promise.allSettled(opened.map((client) => client.shutdown()));
  // Timers of the client may outlive its shutdown.
  process.exit(failed ? 1 : 0);
}

main();

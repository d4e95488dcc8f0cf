// The Node client with credentials. e2e/src/suite/security/probe.rs describes the arguments and the output.
'use strict';

const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');

const silent = { info() {}, warn() {}, error() {}, debug() {} };

async function send(options, name) {
  const producer = new Producer({ ...options, topics: [name] });
  await producer.startup();
  await producer.send({ topic: name, body: Buffer.from('probe') });
}

async function receive(options, name) {
  const consumer = new SimpleConsumer({ ...options, consumerGroup: name, subscriptions: new Map([[name, '*']]) });
  await consumer.startup();
  const [message] = await consumer.receive(1);
  await consumer.ack(message);
}

function withCauses(error) {
  return error.cause ? `${error}; ${withCauses(error.cause)}` : `${error}`;
}

async function probe(attempt) {
  const [name, endpoints, transport, accessKey, accessSecret] = attempt.split(',');
  const options = {
    endpoints,
    namespace: '',
    logger: silent,
    sslEnabled: transport === 'tls',
    sessionCredentials: accessKey ? { accessKey, accessSecret } : undefined,
  };
  for (const step of [send, receive]) {
    const outcome = await step(options, name).then(() => 'ok', withCauses);
    console.log('RESULT', name, step.name, outcome.replaceAll('\n', ' '));
  }
}

Promise.all(process.argv.slice(2).map(probe)).then(() => process.exit(0));

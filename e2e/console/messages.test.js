// Messages and consumers of the official clients, as the console of `rocketmq up` shows them.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, before, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { SimpleConsumer } from 'rocketmq-client-nodejs';
import { download, follow, launch, openWith, shows, texts, visit } from './support/browser.js';
import { Cluster } from './support/cluster.js';
import { JavaApplication } from './support/java.js';
import { LIMIT_MILLIS, eventually } from './support/wait.js';

const ROWS = '#messages tbody tr[data-id]';
const cluster = new Cluster();
let browser;
let java;

before(async () => {
  const brokers = { groups: 1, replicasPerGroup: 0, config: { traceTopicEnable: 'true' } };
  await cluster.start({ spec: { brokers, proxy: { replicas: 1 } } });
  java = new JavaApplication(cluster);
  browser = await launch();
});
after(() => Promise.all([browser?.close(), cluster.stop()]));

/** A test with a page and a new topic of one queue. */
function withTopic(topic, name, body) {
  test(name, async (t) => {
    await cluster.admin('topic', 'create', topic, '-q', '1', '-a', 'message.type=NORMAL');
    await eventually(() => cluster.admin('topic', 'route', topic));
    await visit(browser, cluster.url, (page) => body({ page, topic, t }));
  });
}

const shownIds = (page) => page.locator(ROWS).evaluateAll((rows) => rows.map((row) => row.dataset.id));

function groupShows(page, group, stats) {
  return eventually(async () => {
    await page.goto(`/groups/${group}`);
    for (const [name, value] of Object.entries(stats)) {
      assert.deepEqual(await texts(page, `[data-stat=${name}] .value`), [String(value)], name);
    }
  });
}

function receivedBy(group, bodies) {
  return eventually(async () => {
    const messages = await java.run('received', { group });
    assert.deepEqual(messages.map((message) => message.body).sort(), bodies);
    return messages;
  });
}

withTopic('orders', 'a message of the Java client is found through each tab and the search box', async ({ page, topic }) => {
  const other = await java.send(topic, 'other', { key: 'order-6' });
  const { offsetId, uniqueId } = await java.send(topic, '{"order":7}', { key: 'order-7', properties: { region: 'eu' } });
  const inShanghai = (hours) => new Date(Date.now() + (8 + hours) * 3_600_000).toISOString().slice(0, 16);
  for (const [tab, fields, expected] of [
    ['topic', { topic, from: inShanghai(-1), to: inShanghai(1) }, [offsetId, other.offsetId]],
    ['topic', { topic, from: inShanghai(-2), to: inShanghai(-1) }, []],
    ['key', { topic, q: 'order-7' }, [offsetId]],
    ['id', { q: offsetId }, [offsetId]],
    ['id', { topic, q: uniqueId }, [offsetId]],
  ]) {
    await page.goto('/messages');
    await follow(page, `#tab-${tab}`);
    for (const [name, value] of Object.entries(fields)) await page.fill(`#search-form [name=${name}]`, value);
    await page.click('#search');
    await page.waitForSelector('#coverage');
    assert.deepEqual(await shownIds(page), expected, JSON.stringify(fields));
  }
  await page.goto('/');
  await page.fill('[role=search] [name=q]', 'order-7');
  await page.keyboard.press('Enter');
  await page.click(`tr[data-id="${offsetId}"] a.message-link`);
  await shows(page, '#body', '"order": 7');
  await shows(page, '#properties', /region\s*eu/);
});

withTopic('invoices', 'a message shows its trace and is consumed directly', async ({ page, topic }) => {
  const group = 'accounting';
  const { offsetId } = await java.send(topic, 'invoice');
  await java.run('push', { group, topic, trace: true });
  const row = `#groups tr[data-name=${group}][data-state=consumed]`;
  await openWith(page, `/message?id=${offsetId}`, row);
  await follow(page, `${row} a.consume`);
  await follow(page, '#confirm');
  await shows(page, '#result', 'CR_SUCCESS');
  await receivedBy(group, ['invoice', 'invoice']);
  await openWith(page, `/message?id=${offsetId}`, `#story [data-kind=consumed]:has-text("${group}")`);
});

withTopic('parcels', 'a pull group shows its lag and who holds the queue, and a reset is previewed', async ({ page, topic }) => {
  const group = 'shipping';
  await cluster.admin('send', topic, 'parcel', '--count=30');
  const client = await java.run('pull', { group, topic, count: 7 });
  await groupShows(page, group, { ready: 0, inFlight: 23, dead: 0 });
  await shows(page, '#clients', client);
  await shows(page, '#queues', client);
  await openWith(page, '/groups', `tr[data-name=${group}] td:text-is("23")`);
  // The rate decays between two readings.
  const committed = async () => ({ ...JSON.parse(await cluster.admin('group', 'progress', group, '-o', 'json')), tps: 0 });
  const previous = await committed();
  await page.goto(`/groups/${group}/reset?topic=${topic}&to=latest`);
  await shows(page, '[data-stat=skipped] .value', /^23$/);
  await shows(page, '.command', 'rocketmq admin offset reset');
  assert.deepEqual(await committed(), previous);
});

withTopic('payments', 'a gRPC group shows its client and what is ready and in flight', async ({ page, topic, t }) => {
  const group = 'fraud';
  await cluster.admin('group', 'create', group);
  await cluster.admin('send', topic, 'payment', '--count=20');
  await cluster.admin('offset', 'reset', '-g', group, '-t', topic, '--to=first');
  const consumer = new SimpleConsumer({
    endpoints: cluster.proxy,
    namespace: '',
    consumerGroup: group,
    subscriptions: new Map([[topic, '*']]),
    requestTimeout: LIMIT_MILLIS,
    logger: { debug() {}, info() {}, warn() {}, error() {} },
  });
  await consumer.startup();
  t.after(() => consumer.shutdown());
  const messages = await consumer.receive(8, 3_600_000);
  assert.equal(messages.length, 8);
  // The oldest three stay in flight, so the committed offset alone would give a lag of 20.
  for (const message of messages.slice(3)) await consumer.ack(message);
  await groupShows(page, group, { ready: 12, inFlight: 3, retrying: 0, dead: 0 });
  await openWith(page, `/groups/${group}`, `#clients:has-text("${consumer.clientId}")`);
  await openWith(page, '/groups', `tr[data-name=${group}] td:text-is("12")`);
});

withTopic('refunds', 'selected dead letters are resent with their properties, and the change is audited', async ({ page, topic }) => {
  const group = 'treasury';
  // With the retry topic in place, the consumer reads it from the start, not after its next rebalance.
  await cluster.admin('topic', 'create', `%RETRY%${group}`, '-q', '1');
  for (const body of ['refund-a', 'refund-b', 'refund-c']) await java.send(topic, body, { properties: { region: 'eu' } });
  await java.run('push', { group, topic, reject: true });
  await groupShows(page, group, { dead: 3 });
  await java.run('accept', { group });
  await openWith(page, '/dead-letters', `tr[data-name=${group}]`);
  await follow(page, `tr[data-name=${group}] a`);
  for (const body of ['refund-a', 'refund-c']) await page.check(`${ROWS}:has-text("${body}") input[name=id]`);
  await follow(page, '#resend-selected');
  await follow(page, '#confirm');
  assert.equal(await page.locator('#result tr[data-outcome=sent]').count(), 2);
  await page.reload();
  await page.waitForSelector('#reloaded');
  for (const message of await receivedBy(group, ['refund-a', 'refund-c'])) assert.equal(message.properties.region, 'eu');
  await page.goto(`/dead-letters/${group}`);
  assert.deepEqual((await texts(page, `${ROWS}:has(.resent) .excerpt`)).sort(), ['refund-a', 'refund-c']);
  assert.match(await cluster.read('console/log/console.log'), /dlq\.resend.*treasury/);
});

withTopic('ledger', 'the message that blocks an ordered consumer with a full cache is skipped', async ({ page, topic }) => {
  const group = 'bookkeeping';
  const { offsetId } = await java.send(topic, 'poison');
  const rest = ['entry-1', 'entry-2', 'entry-3'];
  for (const body of rest) await java.send(topic, body);
  // With more messages in its cache than this, the client stops pulling.
  await java.run('ordered', { group, topic, cached: 1 });
  await openWith(page, `/message?id=${offsetId}`, `#groups tr[data-name=${group}][data-state=inFlight]`);
  await follow(page, '#skip');
  await follow(page, '#confirm');
  await receivedBy(group, rest);
  await openWith(page, `/message?id=${offsetId}`, `#groups tr[data-name=${group}][data-state=skipped]`);
});

withTopic('comments', 'markup and formulas stay text in pages, the live tail and exports', async ({ page, topic }) => {
  const group = 'moderation';
  const markup = (name) => `"'></pre></td><img/class="injected"/src="x"/onerror="alert('${name}')">{{7*7}}`;
  const showsAsText = async (selector, ...names) => {
    for (const name of names) await shows(page, selector, markup(name));
    assert.equal(await page.locator('.injected').count(), 0, page.url());
  };
  await page.goto(`/tail?topic=${topic}`);
  await page.waitForSelector('#tail[data-state=live]');
  const fields = { tag: markup('tag'), key: markup('key'), properties: { [markup('name')]: markup('value') } };
  const { offsetId } = await java.send(topic, markup('body'), fields);
  await showsAsText(ROWS, 'body', 'tag', 'key');
  await page.goto(`/message?id=${offsetId}`);
  await showsAsText('main', 'body', 'tag', 'key', 'name', 'value');
  await page.goto(`/messages?${new URLSearchParams({ tab: 'key', topic, q: markup('key') })}`);
  await showsAsText(ROWS, 'body', 'tag', 'key');
  await java.run('push', { group, topic, instance: markup('client') });
  await openWith(page, `/groups/${group}`, '#clients:has-text("injected")');
  await showsAsText('#clients', 'client');

  await java.send(topic, '=1+1', { tag: '+2+2', key: '@SUM(3)' });
  await page.goto(`/messages?topic=${topic}`);
  const csv = String(await download(page, '#export'));
  for (const cell of ["'=1+1", "'+2+2", "'@SUM(3)", `"${markup('body').replaceAll('"', '""')}"`]) {
    assert(csv.includes(cell), `${cell} is not in ${csv}`);
  }
});

withTopic('files', 'binary, compressed and 4 MiB bodies are shown within a limit and download whole', async ({ page, topic }) => {
  const open = async (body) => {
    const response = await page.goto(`/message?id=${(await java.send(topic, body)).offsetId}`);
    assert((await response.body()).length < 1 << 20);
  };
  for (const [body, shown] of [
    [Buffer.concat([Buffer.from([0, 0xff, 0xfe]), randomBytes(100_000)]), /00 ff fe/i],
    // The client compresses this one.
    [Buffer.alloc(4 << 20, 'large <b>text '), 'large <b>text'],
  ]) {
    await open(body);
    await shows(page, '#body', shown);
    assert(body.equals(await download(page, '#download')));
  }
  await open(gzipSync('packed by the application'));
  await shows(page, '#body', 'packed by the application');
});

withTopic('clicks', 'a key search pages through more than 64 matches and creates no group', async ({ page, topic }) => {
  await cluster.admin('send', topic, 'click', '--keys=visitor', '--count=130');
  const groups = await cluster.admin('group', 'list');
  const ids = [];
  let cursor = '';
  do {
    const response = await page.request.get('/api/v1/messages', { params: { topic, q: 'visitor', cursor } });
    const { results } = await response.json();
    ids.push(...results.messages.map((message) => message.offsetId));
    cursor = results.next;
  } while (cursor && ids.length <= 130);
  assert.deepEqual([ids.length, new Set(ids).size], [130, 130]);
  assert.equal(await cluster.admin('group', 'list'), groups);
});

withTopic('reminders', 'a delayed test message is listed as a timer and can be recalled', async ({ page, topic }) => {
  await page.goto(`/send?topic=${topic}&delaySeconds=7200`);
  await page.fill('textarea[name=body]', 'wake up');
  await follow(page, '#preview');
  await follow(page, '#confirm');
  await openWith(page, '/timers', '#timers a.recall');
  await follow(page, '#timers a.recall');
  await follow(page, '#confirm');
  await openWith(page, '/timers', 'main:not(:has(a.recall)) .empty');
});

withTopic('transfers', 'an open transaction and its producer are listed', async ({ page, topic }) => {
  await java.run('begin', { group: 'bank', topic });
  await openWith(page, '/transactions', `#transactions tr:has-text("${topic}"):has-text("bank")`);
  await openWith(page, '/producers', 'tr:has-text("bank")');
});

withTopic('returns', 'a mistake in a search is shown beside the form, which keeps its values', async ({ page, topic }) => {
  await cluster.admin('send', topic, 'return', '--property=total=7');
  assert.equal((await page.goto(`/messages?topic=${topic}&sql=total>`)).status(), 400);
  await shows(page, '.notice.error', 'invalid sql');
  await page.fill('[name=sql]', 'total > 5');
  await follow(page, '#search');
  await shows(page, ROWS, 'return');
});

withTopic('visits', 'a search shows progress, and goes on from the same place after a cancel', async ({ page, topic }) => {
  await cluster.admin('send', topic, 'visit', '--count=60');
  await page.goto(`/messages?topic=${topic}`);
  // The first request for more never gets a response.
  const held = new Promise((resolve) => page.route(/cursor=/, resolve, { times: 1 }));
  await page.click('#more');
  await held;
  await page.waitForSelector('#progress');
  await page.click('#cancel');
  await page.click('#more');
  await page.waitForSelector('#more', { state: 'detached' });
  const ids = await shownIds(page);
  assert.deepEqual([ids.length, new Set(ids).size], [60, 60]);
});

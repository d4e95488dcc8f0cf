// The forms for retention, quotas, a field filter and the reset of one queue.
import assert from 'node:assert/strict';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { follow, launch, openWith, shows, texts, visit } from './support/browser.js';
import { Cluster, object } from './support/cluster.js';
import { eventually } from './support/wait.js';

const cluster = new Cluster();
let browser;

const send = (topic, body) => cluster.admin('send', topic, body);

before(async () => {
  const topics = ['orders', 'audits', 'clicks'].map((name) => object('Topic', name, { readQueues: 1, writeQueues: 1 }));
  await cluster.start({ objects: [...topics, object('ConsumerGroup', 'billing')] });
  for (const id of [1, 2, 3]) await send('orders', JSON.stringify({ customer: { id } }));
  browser = await launch();
});
after(() => Promise.all([browser?.close(), cluster.stop()]));

test('a search by a field of the body keeps its filter for the export and the tail', () =>
  visit(browser, cluster.url, async (page) => {
    await page.goto('/messages?topic=orders');
    await page.click('.filters summary');
    await page.fill('input[name=field]', 'customer.id >= 3');
    await follow(page, '#search');
    assert.deepEqual(await texts(page, '#messages .excerpt'), ['{"customer":{"id":3}}']);
    const csv = await (await page.request.get(await page.getAttribute('#export', 'href'))).text();
    assert.equal(csv.match(/customer/g).length, 1);
    await follow(page, '.heading a[href*=tail]');
    assert.equal(await page.inputValue('input[name=field]'), 'customer.id >= 3');
  }));

test("a queue's row leads to a reset of that queue", () =>
  visit(browser, cluster.url, async (page) => {
    await cluster.admin('offset', 'reset', '-g', 'billing', '-t', 'orders', '--to', 'first');
    await page.goto('/groups/billing');
    await follow(page, '.reset-queue');
    await page.selectOption('select[name=to]', 'offset');
    await page.fill('input[name=offset]', '2');
    await follow(page, '#preview');
    assert.deepEqual(await texts(page, '[data-stat=skipped] .value'), ['2']);
    await follow(page, '#confirm');
    await page.goto('/groups/billing');
    assert.deepEqual(await texts(page, '[data-stat=ready] .value'), ['1']);
  }));

test('a shorter retention shows what it removes and asks for the name', () =>
  visit(browser, cluster.url, async (page) => {
    await send('audits', 'old');
    await page.goto('/topics/audits');
    await follow(page, '#set-retention');
    await page.fill('input[name=retention]', '1s');
    await follow(page, '#preview');
    await eventually(async () => {
      await page.reload();
      assert.deepEqual(await texts(page, '[data-stat=removed] .value'), ['1']);
    });
    await shows(page, '#plan', 'frees no space');
    await page.fill('input[name=confirm]', 'audits');
    await follow(page, '#confirm');
    await page.goto('/topics/audits');
    await shows(page, '[data-stat=retention]', /1 s\s*Set for this topic/);
  }));

test('with an archive, a longer retention needs no name, and the archived bytes are shown', async (t) => {
  const archived = new Cluster();
  t.after(() => archived.stop());
  const bucket = await mkdtemp(join(cluster.dir, 'bucket-'));
  await archived.start({
    spec: { archive: { url: `file://${bucket}`, interval: '100ms' } },
    objects: [object('Topic', 'orders'), object('ConsumerGroup', 'billing', { deadLetterRetention: '30d' })],
  });
  await visit(browser, archived.url, async (page) => {
    for (const topic of ['orders', '%25DLQ%25billing']) {
      await openWith(page, `/topics/${topic}`, '#set-retention');
      await page.goto(`/topics/${topic}/retention?retention=400d`);
      await follow(page, '#confirm');
      await page.goto(`/topics/${topic}`);
      await shows(page, '[data-stat=retention]', '400 d');
      await shows(page, '[data-stat=archived]', /\d.*B\s*After compression/);
    }
  });
});

test('a quota is set, shows whom it slows and why, and is deleted', () =>
  visit(browser, cluster.url, async (page) => {
    await page.goto('/quotas');
    await page.selectOption('#new-quota select', 'Topic');
    await page.fill('#new-quota input', 'clicks');
    await follow(page, '#new-quota button');
    await page.fill('input[name=sendMessagesPerSecond]', '2');
    await page.fill('input[name=readBytesPerSecond]', '1Mi');
    await follow(page, '#preview');
    await shows(page, '#plan', /No limit →\s*1\.0 MiB/);
    await follow(page, '#confirm');
    const data = { topic: 'clicks', body: 'x', confirm: 'yes' };
    await Promise.all(Array.from({ length: 6 }, () => page.request.post('/api/v1/send', { data })));
    await openWith(page, '/topics/clicks', '#throttled');
    await shows(page, '#throttled', /clicks.*Messages sent \/ s: 2/s);
    await page.goto('/quotas');
    await shows(page, 'tr[data-name=clicks] [data-limit=sendMessagesPerSecond]', '/ 2');
    await follow(page, '#quotas a.danger');
    await follow(page, '#confirm');
    await page.goto('/quotas');
    await shows(page, '#quotas', 'No quotas');
  }));

test("the retention and the quota of an object's topic are shown as YAML", async () => {
  const file = join(cluster.dir, 'owners.json');
  await writeFile(file, JSON.stringify({ namespace: 'mq', topics: { orders: 'orders' } }));
  const { url } = await cluster.console(`--owners-file=${file}`, '--allow-changes');
  await visit(browser, url, async (page) => {
    await page.goto('/topics/orders/retention?retention=1h');
    await shows(page, '#owner .code', 'retention: 1h');
    assert.deepEqual(await texts(page, '[data-stat=kept] .value, #confirm'), ['3']);
    await page.goto('/quotas/set?kind=Topic&name=orders&sendBytesPerSecond=1Ki');
    await shows(page, '#owner .code', 'quota: {"sendBytesPerSecond":1024}');
    assert.deepEqual(await texts(page, '#confirm'), []);
  });
});

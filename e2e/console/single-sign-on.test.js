// Logging in through a real OpenID Connect provider.
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { IdentityProvider } from './provider.js';
import { follow, launch, shows, texts, visit } from './support/browser.js';
import { Cluster, object } from './support/cluster.js';
import { eventually } from './support/wait.js';

const SECRET = 'a secret: with+signs';
const people = {
  u1: { preferred_username: 'ada', groups: ['support', 'cn=platform,dc=corp'] },
  u2: { email: '<i>bob</i>@example.com', groups: ['support'] },
  u3: { preferred_username: 'eve', groups: ['sales'] },
  u4: { preferred_username: 'max', groups: ['former'] },
  u6: { preferred_username: 'kim', groups: ['cn=platform,dc=corp'] },
};
const cluster = new Cluster();
const provider = new IdentityProvider();
let browser;

const client = (url, more) => ({ client_id: 'console', redirect_uris: [`${url}/login/callback`], ...more });
const useProvider = (more = {}) =>
  provider.configure({ people, clients: [client(cluster.url, { client_secret: SECRET, ...more })] });

before(async () => {
  await provider.listen();
  const oidc = {
    issuer: provider.url,
    clientId: 'console',
    clientSecretRef: { name: 'sso' },
    scopes: ['profile', 'email', 'groups'],
    groups: [
      { group: 'cn=platform,dc=corp', user: 'root' },
      { group: 'support', user: 'reader' },
      { group: 'former', user: 'retired' },
    ],
  };
  await cluster.start({
    spec: { security: { accessControl: 'Enforced' }, console: { oidc } },
    objects: [
      { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'sso' }, stringData: { clientSecret: SECRET } },
      object('Topic', 'orders'),
      object('Topic', 'salaries'),
      object('User', 'root', { type: 'Super' }),
      object('User', 'reader', { username: 'Reader', permissions: [{ topics: ['orders'], actions: ['Get', 'Sub'] }] }),
      object('User', 'retired', { enabled: false }),
    ],
  });
  browser = await launch();
});
after(() => Promise.all([provider.stop(), browser?.close(), cluster.stop()]));

const browse = (body, url = cluster.url) => visit(browser, url, body, [provider.url]);
const status = async (page, path = '/api/v1/topics') => (await page.request.get(path)).status();
const log = () => cluster.read('console/log/console.log');

async function logIn(page, account) {
  await follow(page, '#single-sign-on');
  await page.fill('input[name=account]', account);
  await follow(page, '#accept');
}

/** A console beside that of `up`, which maps `support` to the reader. */
function otherConsole(issuer, ...flags) {
  const users = join(cluster.dir, 'security/users');
  const own = ['--access-key=root', `--secret-key-file=${users}/root`];
  const oidc = [`--oidc-issuer=${issuer}`, '--oidc-client-id=console', '--oidc-scopes=email,groups'];
  return cluster.console(...own, ...oidc, '--oidc-group=support=Reader', `--oidc-users-dir=${users}`, ...flags);
}

test('while the provider is away, the login page says so and a password still works', () =>
  browse(async (page) => {
    assert.doesNotMatch(cluster.up.log, /skipping Secret|spec\.console/);
    await page.goto('/topics');
    await follow(page, '#single-sign-on');
    await shows(page, '.notice.error', /identity provider.*503/);
    await page.fill('input[name=user]', 'root');
    await page.fill('input[name=password]', await cluster.read('security/users/root'));
    await follow(page, '#login');
    await page.waitForSelector('tr[data-name=salaries]');
  }));

test('a person returns to the page that they asked for, and their changes are audited by name', () =>
  browse(async (page) => {
    useProvider();
    await page.goto('/new-topic?name=audits');
    const asked = page.waitForRequest((request) => request.url().startsWith(provider.url));
    await logIn(page, 'u1');
    const query = new URL((await asked).url()).searchParams;
    assert.equal(query.get('code_challenge_method'), 'S256');
    assert.equal(new Set(['state', 'nonce', 'code_challenge'].map((name) => query.get(name) ?? assert.fail(name))).size, 3);
    assert.equal(page.url(), `${cluster.url}/new-topic?name=audits`);
    assert.deepEqual(await texts(page, '#who'), ['ada (root)']);
    await follow(page, '#confirm');
    await shows(page, '#result', 'Done');
    assert.match(await log(), /console login user="root" person="ada" person_id="u1".*outcome="ok"/);
    assert.match(await log(), /console change user="root" person="ada" person_id="u1".*topic\.create/);
    assert(!(await log()).includes(SECRET) && !(await log()).includes('eyJ'));
  }));

test("a person has only the permissions of their group's user, also after the provider changed its keys", () =>
  browse(async (page) => {
    useProvider({ id_token_signed_response_alg: 'ES256' });
    await page.goto('/topics');
    await logIn(page, 'u2');
    await page.waitForSelector('tr[data-name=orders]');
    assert.deepEqual(await texts(page, '#who'), ['<i>bob</i>@example.com (Reader)']);
    assert.deepEqual(await texts(page, 'tr[data-name=salaries]'), []);
    const deletion = await page.request.post('/api/v1/topics/orders/delete', { data: { confirm: 'orders' } });
    assert.equal(deletion.status(), 403);
  }));

test('a logout ends the session here, and offers to end the one at the provider', () =>
  browse(async (page) => {
    useProvider();
    await page.goto('/topics');
    await logIn(page, 'u1');
    const cookies = (await page.context().cookies()).filter(({ name }) => name === 'rmq_session');
    await follow(page, '#logout');
    assert.match(await log(), /console logout user="root" person="ada"/);
    await page.context().addCookies(cookies);
    assert.equal(await status(page), 401);
    await follow(page, '#provider-logout');
    await follow(page, '#end');
    await page.waitForSelector('#ended');
    await page.goto('/login');
    await follow(page, '#single-sign-on');
    await page.waitForSelector('input[name=account]');
  }));

test("ending one person's sessions leaves those of others who act as the same user", () =>
  browse((ada) =>
    browse(async (kim) => {
      useProvider();
      for (const [page, account] of [[kim, 'u6'], [ada, 'u1']]) {
        await page.goto('/sessions');
        await logIn(page, account);
      }
      await follow(ada, 'tr:has-text("kim") a');
      await follow(ada, '#confirm');
      assert.deepEqual([await status(ada), await status(kim)], [200, 401]);
      assert.match(await log(), /person="ada".*session\.end.*person u6/);
    }),
  ));

for (const [who, account, reason] of [
  ['who is in no listed group', 'u3', 'eve is in no group that may use this console'],
  ['whose user is disabled', 'u4', 'acts as the user retired, which the brokers refuse'],
  ['without a groups claim', 'u5', 'sent no claim "groups" for u5'],
]) {
  test(`a person ${who} is refused with the reason`, () =>
    browse(async (page) => {
      useProvider();
      await page.goto('/topics');
      await logIn(page, account);
      await shows(page, '.notice.error', reason);
      assert.equal(await status(page), 401);
      assert.match(await log(), new RegExp(`person_id="${account}".*outcome="refused"`));
    }));
}

test('a cancelled login and a wrong client secret are reported', () =>
  browse(async (page) => {
    useProvider({ client_secret: 'another' });
    await page.goto('/topics');
    await follow(page, '#single-sign-on');
    await follow(page, '#cancel');
    await shows(page, '.notice.error', 'the person <b>cancelled</b>');
    await logIn(page, 'u1');
    await shows(page, '.notice.error', /invalid_client.*client ID and secret/);
    assert.equal(await status(page), 401);
  }));

test("the provider's response counts once, and only in the browser that began the login", () =>
  browse(async (page) => {
    useProvider();
    await page.goto('/login?next=//other.example');
    await logIn(page, 'u1');
    assert.equal(page.url(), `${cluster.url}/`);
    let callback = '/login/oidc';
    while (!callback.includes('/login/callback?')) {
      callback = (await page.request.get(callback, { maxRedirects: 0 })).headers().location;
    }
    await browse(async (other) => {
      await other.request.get('/login/oidc', { maxRedirects: 0 });
      assert.equal((await other.goto(callback)).status(), 403);
      assert.equal(await status(other), 401);
    });
    const attempt = (await page.context().cookies()).filter(({ name }) => name === 'rmq_oidc');
    assert.equal((await page.goto(callback)).status(), 200);
    await page.context().addCookies(attempt);
    await page.goto(callback);
    await shows(page, '.notice.error', 'invalid_grant');
  }));

test('a public client works under a path prefix, with the groups in the ID token', async () => {
  const { url } = await otherConsole(provider.url, '--path-prefix=/mq');
  const more = { token_endpoint_auth_method: 'none', id_token_signed_response_alg: 'PS256' };
  provider.configure({ people, claimsInToken: true, clients: [client(`${url}/mq`, more)] });
  await browse(async (page) => {
    await page.goto('/mq/topics');
    await logIn(page, 'u2');
    await page.waitForSelector('tr[data-name=orders]');
  }, url);
});

test("a provider's private certificate is trusted only with its CA", async (t) => {
  const secured = new IdentityProvider();
  t.after(() => secured.stop());
  const [cert, key, ca] = await Promise.all(['tls.crt', 'tls.key', 'ca.crt'].map((it) => cluster.read(`security/${it}`)));
  await secured.listen({ host: '127.0.0.1', tls: { cert, key } });
  secured.configure({ people, clients: [] });
  const file = join(cluster.dir, 'provider-ca.crt');
  await writeFile(file, ca);
  const begin = async (...flags) => {
    const { url } = await otherConsole(secured.url, ...flags);
    return fetch(`${url}/login/oidc`, { redirect: 'manual', headers: { 'x-forwarded-proto': 'https' } });
  };
  assert.match(await (await begin()).text(), /cannot reach the identity provider.*certificate/);
  const { headers } = await begin(`--oidc-ca=${file}`);
  assert.match(new URL(headers.get('location')).searchParams.get('redirect_uri'), /^https:/);
  assert.match(headers.get('set-cookie'), /HttpOnly; SameSite=Lax; Secure/);
});

test('with single sign-on, brokers without access control show nothing', async (t) => {
  const open = new Cluster();
  t.after(() => open.stop());
  await open.start({ flags: ['--no-console'] });
  const oidc = [`--oidc-issuer=${provider.url}`, '--oidc-client-id=a', '--oidc-group=a=b', `--oidc-users-dir=${open.dir}`];
  const { url } = await open.console(...oidc);
  await eventually(async () => {
    const { error } = await (await fetch(`${url}/api/v1/topics`)).json();
    assert.match(error.message, /single sign-on needs brokers that enforce access control/);
  });
});

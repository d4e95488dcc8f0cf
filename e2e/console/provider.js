// An OpenID Connect provider on loopback. Its own pages load a font from the internet, so it gets plain ones.
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { text } from 'node:stream/consumers';
import Provider from 'oidc-provider';

const LOGIN = `<!doctype html><title>Provider</title><form method="post"><input name="account">
  <button id="accept">Log in</button><button id="cancel" name="cancel" value="yes">Cancel</button></form>`;

function privateKey(type, options) {
  return generateKeyPairSync(type, options).privateKey.export({ format: 'jwk' });
}

export class IdentityProvider {
  url = '';
  #server;
  #handle;

  /** By default on another address than the console's, so that browsers take them for two sites. */
  async listen({ host = '127.0.0.2', tls } = {}) {
    const handle = (request, response) => (this.#handle ? this.#handle(request, response) : response.writeHead(503).end());
    this.#server = tls ? createTlsServer(tls, handle) : createServer(handle);
    await once(this.#server.listen(0, host), 'listening');
    this.url = `${tls ? 'https' : 'http'}://${host}:${this.#server.address().port}`;
  }

  /** Starts afresh with new keys. `people` has the claims of each account. */
  configure({ clients, people, claimsInToken = false }) {
    const provider = new Provider(this.url, {
      clients,
      jwks: { keys: [privateKey('rsa', { modulusLength: 2048 }), privateKey('ec', { namedCurve: 'P-256' })] },
      cookies: { keys: [randomUUID()] },
      claims: { profile: ['preferred_username'], email: ['email'], groups: ['groups'] },
      conformIdTokenClaims: !claimsInToken,
      pkce: { required: () => true },
      ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
      findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...people[sub] }) }),
      renderError: (context, error) => void (context.body = error),
      features: {
        devInteractions: { enabled: false },
        rpInitiatedLogout: {
          logoutSource(context, form) {
            context.body = `<!doctype html>${form}<button id="end" form="op.logoutForm" name="logout" value="yes">End</button>`;
          },
          postLogoutSuccessSource: (context) => void (context.body = '<!doctype html><p id="ended">Ended</p>'),
        },
      },
    });
    const serve = provider.callback();
    this.#handle = (request, response) =>
      request.url.startsWith('/interaction/')
        ? interact(provider, request, response).catch((error) => response.writeHead(500).end(String(error)))
        : serve(request, response);
  }

  stop() {
    this.#server?.close();
    this.#server?.closeAllConnections();
  }
}

async function interact(provider, request, response) {
  const { params } = await provider.interactionDetails(request, response);
  if (request.method === 'GET') return response.writeHead(200, { 'content-type': 'text/html' }).end(LOGIN);
  const form = new URLSearchParams(await text(request));
  let result = { error: 'access_denied', error_description: 'the person <b>cancelled</b>' };
  if (!form.has('cancel')) {
    const accountId = form.get('account');
    const grant = new provider.Grant({ accountId, clientId: params.client_id });
    grant.addOIDCScope(params.scope);
    result = { login: { accountId }, consent: { grantId: await grant.save() } };
  }
  return provider.interactionFinished(request, response, result);
}

/** Every route on a node that has tokens, behind Koa and on the fast path. */
import { expect } from 'chai';

import { type AccessToken, SCOPES, type Scope, covers } from '../../../lib/protocol/access-token.ts';
import { DECLARED_ROUTES } from '../declared-routes.ts';
import { TestServer, problemOf, rawProblemOf } from '../test-server.ts';

const TOKENS: readonly AccessToken[] = SCOPES.map((scope) => ({
  scope,
  secret: `${scope}-`.padEnd(43, 'x'),
}));
const HOST = 'Host: localhost\r\n';

/** What each scope may do beside what its name says. */
const INCLUDED: Readonly<Record<Scope, readonly Scope[]>> = {
  monitor: [],
  'client-read': ['monitor'],
  'client-write': ['client-read', 'monitor'],
  replication: ['client-read', 'monitor'],
  admin: ['client-read', 'client-write', 'replication', 'monitor'],
};

for (const isFast of [false, true]) {
  describe(`a node with access tokens, ${isFast ? 'with the fast path' : 'behind Koa'}`, () => {
    let server: TestServer;
    before(async () => {
      server = await TestServer.start({ isFast, tokens: TOKENS });
    });
    after(() => server.stop());

    /** The status that a request gets which shows this token. */
    async function statusOf(route: string, secret: string | undefined): Promise<number> {
      const [method, path] = route.split(' ') as [string, string];
      const authorization = secret === undefined ? '' : `Authorization: Bearer ${secret}\r\n`;
      const body = method === 'GET' ? '' : `Content-Length: 1\r\n`;
      const answer = await server.raw(
        `${method} ${path}${path.endsWith('/') && path !== '/' ? 'key' : ''} ` +
          `HTTP/1.1\r\n${HOST}${authorization}${body}\r\n${body === '' ? '' : 'x'}`,
      );
      return answer!.status;
    }

    for (const [route, { scope: needed }] of DECLARED_ROUTES) {
      it(`answers ${route} to ${needed === 'open' ? 'everybody' : `${needed} and who may do more`}`, async () => {
        for (const secret of [undefined, 'unknown'.padEnd(43, 'x')]) {
          if (needed === 'open') expect(await statusOf(route, secret)).to.not.equal(401);
          else expect(await statusOf(route, secret)).to.equal(401);
        }
        for (const { scope, secret } of TOKENS) {
          const mayPass = needed === 'open' || scope === needed || INCLUDED[scope].includes(needed);
          if (mayPass) expect(await statusOf(route, secret), scope).to.not.be.oneOf([401, 403]);
          else expect(await statusOf(route, secret), scope).to.equal(403);
        }
      });
    }

    it('refuses before the body is there, and does not ask for it', async () => {
      const client = await server.open();
      await client.send(
        `POST /set/k HTTP/1.1\r\n${HOST}Expect: 100-continue\r\nContent-Length: 1000000\r\n\r\n`,
      );
      const answer = await client.answer();
      rawProblemOf(answer, 401, 'token-required');
      expect(answer!.headers['www-authenticate']).to.equal('Bearer realm="shiplog"');
      client.close();
      const late = await server.open();
      await late.send(`POST /set/k HTTP/1.1\r\n${HOST}Content-Length: 10\r\n\r\nhal`);
      rawProblemOf(await late.answer(), 401, 'token-required');
      late.close();
      expect(await server.memory.keys()).to.deep.equal([]);
    });

    it('judges each request of a connection by what it shows itself', async () => {
      const client = await server.open();
      const get = (secret: string): string =>
        `GET /healthz HTTP/1.1\r\n${HOST}\r\nGET /get/key HTTP/1.1\r\n${HOST}Authorization: ` +
        `Bearer ${secret}\r\n\r\n`;
      await client.send(get(TOKENS[3]!.secret) + get('no') + get(TOKENS[3]!.secret));
      const statuses = [];
      for (let count = 0; count < 6; count += 1) statuses.push((await client.answer())!.status);
      expect(statuses).to.deep.equal([200, 404, 200, 401, 200, 404]);
      client.close();
    });

    it('says what is missing, and repeats no token', async () => {
      const authorization = `Bearer ${TOKENS[3]!.secret}`;
      const weak = await problemOf(
        await server.fetch('/promote', { method: 'POST', headers: { authorization } }),
        403,
        'scope-required',
      );
      expect(weak['detail']).to.equal('the access token is for client-read, expected one for admin');
      const unknown = await (
        await server.fetch('/get/k', { headers: { authorization: 'Bearer abcdef' } })
      ).text();
      expect(unknown).to.include('does not know the access token').and.not.include('abcdef');
      await problemOf(
        await server.fetch('/get/k', { headers: { authorization: `Basic ${TOKENS[0]!.secret}` } }),
        401,
        'token-required',
      );
    });

    it('goes by other tokens as soon as they change, on open connections, too', async () => {
      const changing = await TestServer.start({ isFast, tokens: TOKENS });
      const [admin, , , reader] = TOKENS;
      const client = await changing.open();
      const get = `GET /get/key HTTP/1.1\r\n${HOST}Authorization: Bearer ${reader!.secret}\r\n\r\n`;
      await client.send(get);
      expect((await client.answer())!.status).to.equal(404);
      expect(changing.listener.counts.fastRequests).to.equal(isFast ? 1 : 0);
      changing.useTokens([admin!, { scope: 'client-read', secret: 'another'.padEnd(43, 'x') }]);
      await client.send(get);
      rawProblemOf(await client.answer(), 401, 'token-required');
      client.close();
      await changing.stop();
    });

    it('does not execute a request whose token was revoked while it waited', async () => {
      const changing = await TestServer.start({ isFast, tokens: TOKENS });
      const [admin, , writer] = TOKENS;
      const shown = Promise.withResolvers<void>();
      const asked = Promise.withResolvers<void>();
      changing.stubs.whenMissing(() => {
        asked.resolve();
        return shown.promise;
      });
      const answer = changing.fetch('/set/key?min=1.0001-99999&wait=5s', {
        method: 'POST',
        body: 'value',
        headers: { authorization: `Bearer ${writer!.secret}` },
      });
      await asked.promise;
      changing.useTokens([admin!]);
      shown.resolve();
      await problemOf(await answer, 401, 'token-required');
      expect(changing.memory.get('key')).to.equal(undefined);
      await changing.stop();
    });

    it('breaks off streams whose token is gone, and leaves the others', async () => {
      const changing = await TestServer.start({ isFast, tokens: TOKENS });
      changing.stubs.serve(async (request) => ({
        status: 200,
        headers: {},
        body: (async function* () {
          yield Buffer.from('first');
          await new Promise((resolve) => request.signal!.addEventListener('abort', resolve));
        })(),
      }));
      const [admin, replication] = TOKENS;
      const open = async ({ secret }: AccessToken): Promise<Response> =>
        changing.fetch('/wal?after=0', { headers: { authorization: `Bearer ${secret}` } });
      const [kept, cut] = [await open(admin!), await open(replication!)];
      changing.useTokens([admin!]);
      expect(await cut.text().catch(() => 'cut')).to.equal('cut');
      expect(changing.streams.responses().length).to.equal(1);
      await kept.body!.cancel();
      await changing.stop();
    });
  });
}

describe('the table of scopes', () => {
  it('says of each scope what else it may do', () => {
    for (const held of SCOPES) {
      for (const needed of SCOPES) {
        expect(covers(held, needed), `${held} for ${needed}`).to.equal(
          held === needed || INCLUDED[held].includes(needed),
        );
      }
    }
  });
});

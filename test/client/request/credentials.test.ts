import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type Server, createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { inspect } from 'node:util';
import { expect } from 'chai';
import {
  ExportDownload,
  ImportUpload,
  ShiplogClient,
  connect,
  openAccess,
} from '../../../lib/client/node-index.ts';
import { shiplog } from '../../cli/shiplog-process.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { freePort } from '../../support/free-port.ts';
import { TestCa, identityIn } from '../../support/test-ca.ts';
import { type FakeNode, startFakeNode, tableRoute } from '../admin/fake-node.ts';
import { inOrder, success } from '../fake-fetch.ts';
import { requires } from '../../support/requires.ts';

const SECRET = 'made-up-secret';

describe("the client's URLs and credentials", () => {
  let directory: string;
  let ca: string;
  let secure: Server;
  let secureUrl: string;
  let plain: FakeNode;
  let redirecting: FakeNode;
  /** If set, the TLS server redirects every request to this origin. */
  let redirectsTo: string | undefined;
  let authorizations: (string | undefined)[];

  before(async function () {
    requires(this, 'openssl');
    directory = mkdtempSync(join(tmpdir(), 'shiplog-credentials-'));
    const authority = new TestCa(directory);
    ca = authority.certificate;
    const { certificates: cert, key } = identityIn(authority.issue('node'));
    const table = tableRoute();
    secure = createServer({ cert, key }, (request, response) => {
      authorizations.push(request.headers.authorization);
      if (redirectsTo === undefined) table(request, response, 'stored');
      else response.writeHead(307, { location: redirectsTo + request.url! }).end();
    });
    await once(secure.listen(0, '127.0.0.1'), 'listening');
    secureUrl = `https://127.0.0.1:${(secure.address() as AddressInfo).port}`;
  });
  beforeEach(async () => {
    redirectsTo = undefined;
    authorizations = [];
    plain = await startFakeNode(tableRoute());
    redirecting = await startFakeNode((request, response) =>
      response.writeHead(307, { location: secureUrl + request.url! }).end(),
    );
  });
  afterEach(() => Promise.all([plain.close(), redirecting.close()]));
  after(() => {
    if (directory === undefined) return;
    secure.closeAllConnections();
    secure.close();
    rmSync(directory, { recursive: true });
  });

  it('may name a CA, as text or as bytes', async () => {
    await connect(secureUrl, { ca }).set('key', 'stored');
    expect(await connect(secureUrl, { ca: Buffer.from(ca) }).get('key')).to.equal('stored');
    expect(await connect(plain.url, { ca }).get('key')).to.equal(undefined);
    expect(() => connect(secureUrl, { ca: 'ca.pem' })).to.throw('not its path');
  });

  for (const [title, urlOf, advice] of [
    ['an unknown CA', () => secureUrl, 'the option ca (for the gateway: --ca-file)'],
    ['https for a plain node', () => plain.url.replace('http', 'https'), 'begins with http://'],
    ['http for a node with TLS', () => secureUrl.replace('https', 'http'), 'begins with https://'],
  ] as const) {
    it(`fail a write without waiting for the deadline, as not written, with ${title}`, async () => {
      const error = await rejectionOf(connect(urlOf(), { timeout: '1h' }).set('key', 'v'));
      expect(error).to.include({ code: 'bad-config' });
      expect(error.message).to.include(advice);
    });
  }

  it('work if one of several URLs is wrong', async () => {
    await connect([secureUrl, plain.url]).set('key', 'v');
    expect(plain.requests).to.include('POST /set/key');
  });

  it('may have white space around them, and commas between URLs', async () => {
    const urls = ` http://127.0.0.1:${await freePort()}, ${secureUrl}/\n`;
    await connect(urls, { ca, token: `${SECRET}\n` }).get('key');
    expect(authorizations).to.deep.equal([`Bearer ${SECRET}`]);
  });

  describe('follow no redirect from https to http', () => {
    const lines = (): AsyncIterable<Uint8Array> => Readable.from([Buffer.from('{"del":"key"}\n')]);
    const access = (): ReturnType<typeof openAccess> & { url: string } => ({
      ...openAccess({ token: SECRET, ca }),
      url: secureUrl,
    });
    const ownTransport = (): ReturnType<typeof access> => {
      const inner = access();
      const { transport } = inner;
      return {
        ...inner,
        transport: {
          request: (url, request) => transport.request(url, request),
          close: () => transport.close(),
        },
      };
    };
    for (const [title, call] of [
      [
        "a write through the program's own transport",
        () => new ShiplogClient(ownTransport()).set('key', 'v'),
      ],
      ['connect', () => connect(secureUrl, { token: SECRET, ca, timeout: '1h' }).set('key', 'v')],
      ['a write to one node', () => new ShiplogClient(access()).set('key', 'v')],
      ['a deletion of many keys', () => new ShiplogClient(access()).deleteKeys({ prefix: 'a' }).next()],
      ['forget', () => new ShiplogClient(access()).forget('node')],
      ['an import', () => new ImportUpload({ ...access(), id: 'x', skip: 0, lines: lines() }).run()],
      ['an export', () => new ExportDownload(access()).chunks().next()],
    ] as const) {
      it(`in ${title}`, async () => {
        redirectsTo = plain.url;
        const error = await rejectionOf(call());
        expect(error).to.include({ code: 'bad-config' });
        expect(error.message).to.include('from https to http');
        expect(plain.requests).to.deep.equal([]);
      });
    }
  });

  it('follow a redirect from https to http in a write to one node without a token', async () => {
    redirectsTo = plain.url;
    await new ShiplogClient({ ...openAccess({ ca }), url: secureUrl }).set('key', 'v');
    expect(plain.requests).to.deep.equal(['POST /set/key']);
  });

  it('follow a redirect from https to http in a command only without a token', async () => {
    redirectsTo = plain.url;
    const [caFile, tokenFile] = [join(directory, 'trusted.pem'), join(directory, 'token')];
    writeFileSync(caFile, ca);
    writeFileSync(tokenFile, '1'.repeat(32), { mode: 0o600 });
    const command = ['set', 'key', 'v', '--url', secureUrl, '--ca-file', caFile];
    const refused = await shiplog([...command, '--token-file', tokenFile]);
    expect(refused.code).to.equal(78);
    expect(refused.stderr).to.include('from https to http');
    expect(plain.requests).to.deep.equal([]);
    expect((await shiplog(command)).code).to.equal(0);
    expect(plain.requests).to.deep.equal(['POST /set/key']);
  });

  it('follow a redirect from http to https, and send later writes straight there', async () => {
    const db = connect(redirecting.url, { token: SECRET, ca });
    await db.set('key', 'v');
    await db.set('later', 'v');
    expect(redirecting.requests).not.to.include('POST /set/later');
    expect(authorizations).to.deep.equal([`Bearer ${SECRET}`, `Bearer ${SECRET}`]);
  });

  it('follow no redirect of a promotion, which would promote another node', async () => {
    const client = new ShiplogClient({ ...openAccess({ ca }), url: redirecting.url });
    const options = { force: false, isDryRun: false } as Parameters<ShiplogClient['promote']>[0];
    expect(await rejectionOf(client.promote(options).next())).to.include({ code: 'peer-protocol' });
    expect(authorizations).to.deep.equal([]);
  });

  describe('appear in no error', () => {
    const withPassword = (url: string): string => url.replace('//', `//app:${SECRET}@`);
    const quoting = (): Response => new Response(`denied: ${SECRET}`, { status: 403 });
    const set = async (...args: Parameters<typeof connect>): Promise<unknown> =>
      connect(...args).set('k', 'v');
    for (const [title, code, call] of [
      ['for a password in a URL', 'bad-config', () => set(withPassword(plain.url))],
      ['for a password in a malformed URL', 'bad-config', () => set(`app:${SECRET}/x@node`)],
      ['for a token in a query', 'bad-config', () => set(`${plain.url}?token=${SECRET}`)],
      [
        'for a token of two lines',
        'token-required',
        () => set(plain.url, { token: `${SECRET}\nline`, fetch: inOrder(success()) }),
      ],
      [
        'if a proxy quotes the token',
        'peer-protocol',
        () => set(plain.url, { token: SECRET, fetch: inOrder(quoting()) }),
      ],
      [
        'if fetch quotes the URL',
        'outcome-unknown',
        () => set(withPassword(plain.url), { fetch, timeout: '100ms' }),
      ],
      [
        'if a single node is unreachable',
        undefined,
        async () => {
          const url = withPassword(`http://127.0.0.1:${await freePort()}`);
          return new ShiplogClient({ ...openAccess(), url }).status();
        },
      ],
    ] as const) {
      it(title, async () => {
        const error = await rejectionOf(call());
        expect((error as { code?: string }).code).to.equal(code);
        expect(inspect(error, { depth: 10 })).not.to.include(SECRET);
      });
    }
  });
});

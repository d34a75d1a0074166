/** Two teams share a real primary and replica. To the shop's token, the bank's keys are foreign. */
import { randomUUID } from 'node:crypto';
import { rename, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { connect } from '../../lib/client/index.ts';
import {
  EVALUATOR_VERSION,
  type RedisRequest,
  type RedisResponse,
} from '../../lib/redis/protocol/redis-document.ts';
import { DECLARED_ROUTES } from '../http/declared-routes.ts';
import { type Answer, type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';

const secretOf = (word: string): string => word.padEnd(40, '0');
const ADMIN = secretOf('admin');
const SHOP = secretOf('shop');
const NEXT_SHOP = secretOf('next-shop');
const BANK = secretOf('bank');

function tokenFileText(shopPrefixes = 'prefix=shop/ prefix=shared/'): string {
  return [
    `admin name=ops ${ADMIN}`,
    `replication ${secretOf('replication')}`,
    `client-write name=shop ${shopPrefixes} ${SHOP}`,
    `client-write name=shop prefix=shop/ ${NEXT_SHOP}`,
    `client-write name=bank prefix=bank/ prefix=lock/bank/ ${BANK}`,
  ].join('\n');
}

type Attempt = readonly [target: string, body?: string];

const REPORT = {
  id: '0'.repeat(32),
  name: 'gateway',
  connections: 0,
  windowMs: 0,
  commands: 0,
  keyspace: { hits: 0, misses: 0 },
  nearCache: null,
};

const json = JSON.stringify;
const batchOf = (...operations: object[]): Attempt => ['/batch', json({ operations })];
const rangesOf = (team: string): readonly string[] => [
  `prefix=${team}/`,
  `from=${team}/&before=${team}0`,
  `from=${team}/a&before=shop/z`,
];

/**
 * For each route that takes keys: requests for the keys of `team`. They succeed for the shop, so a refusal
 * for the bank is due to the prefix alone. `start` is a position to undo to.
 */
function attemptsOn(team: string, start: string): Readonly<Record<string, readonly Attempt[]>> {
  const key = `${team}/a`;
  const own = { set: 'shop/b', value: 'x' };
  return {
    'POST /set/': [[`/set/${key}`, '1']],
    'PUT /set/': [[`/set/${team}%2Fa`, '1']],
    'GET /get/': [[`/get/${key}`]],
    'GET /history/': [[`/history/${key}`]],
    'POST /touch/': [[`/touch/${key}?ttl=1h`]],
    'POST /incr/': [[`/incr/${key}`]],
    'POST /mget': [['/mget', json({ keys: ['shop/a', key] })]],
    'POST /batch': [
      batchOf(own, { set: key, value: '1' }),
      batchOf(own, { set: key, value: '1', ifMatch: '*' }),
      batchOf(own, { incr: key }),
      batchOf(own, { touch: key, ttl: '1h' }),
      batchOf(own, { del: key }),
    ],
    'POST /import': [
      ['/import', json({ del: key })],
      ['/import', json({ key, value: '1' })],
    ],
    'GET /keys': rangesOf(team).flatMap((range): Attempt[] => [
      [`/keys?${range}&delimiter=/`],
      [`/keys?${range}&reverse=true&after=z`],
      [`/keys?${range}&count=true`],
    ]),
    'GET /usage': [[`/usage?prefix=${team}/`]],
    'GET /queues': [[`/queues?prefix=${team}/`]],
    'POST /gateways': [['/gateways', json({ ...REPORT, prefix: `${team}/` })]],
    'GET /export': [[`/export?prefix=${team}/`]],
    'GET /watch': [
      [`/watch?prefix=shared/&prefix=${team}/&initial=true&wait=1ms`],
      [`/watch?prefix=shared/&key=${key}&after=${start}&wait=1ms`],
    ],
    'DELETE /del/': [[`/del/${key}`]],
    'DELETE /keys': rangesOf(team).map((range) => [`/keys?${range}`]),
    'POST /undo': [...rangesOf(team), `key=${key}`].map((range) => [`/undo?${range}&to=${start}`]),
  };
}

/** These requests name no team, but reach beyond the shop's prefixes. */
const TOO_WIDE: Readonly<Record<string, readonly Attempt[]>> = {
  'GET /get/': [['/get/shop'], ['/get/shopping']],
  'GET /collection/': [['/collection/bank/a'], ['/collection/shopping']],
  'GET /keys': [['/keys'], ['/keys?count=true'], ['/keys?prefix=sh'], ['/keys?from=shop/']],
  'DELETE /keys': [['/keys?all=yes'], ['/keys?before=shop/z']],
  'POST /undo': [['/undo?all=yes&to=1.0000-0&dry-run=true']],
  'GET /usage': [['/usage'], ['/usage?prefix=shop']],
  'GET /queues': [['/queues'], ['/queues?prefix=shop']],
  'GET /export': [['/export'], ['/export?prefix=']],
  'GET /watch': [['/watch?wait=1ms'], ['/watch?prefix=shop/&prefix=&wait=1ms']],
  'POST /borrow': [
    [
      '/borrow',
      JSON.stringify({
        borrowerId: '0'.repeat(32),
        name: 'gateway',
        number: 1,
        wantsLease: true,
        hits: 0,
        returns: [],
        offers: [{ key: 'shopping', position: null, deadlineMs: null }],
      }),
    ],
  ],
  'GET /snapshot': [['/snapshot']],
  'GET /metrics': [['/metrics']],
  'GET /traffic': [['/traffic']],
};

/** These routes take no keys, and answer a limited token. Each has a test of its own, below or in http/routes. */
const KEYLESS = ['GET /gateways', 'GET /', 'GET /status', 'GET /import'];

/** This route leaves foreign work to the gateway instead of refusing it. It has a test of its own below. */
const DECLINING = 'POST /redis';

/** The fast path leaves a request with this header to Koa. */
const BEHIND_KOA = { 'proxy-connection': 'keep-alive' };

describe('an access token that is limited to prefixes', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  /** The position before the bank's keys were written. */
  let start: string;

  before(async () => {
    cluster = await TestCluster.create();
    const startNode = async (name: string, flags = {}): Promise<NodeProcess> => {
      const file = `${cluster.directory}/${name}.tokens`;
      await writeFile(file, tokenFileText());
      const node = await cluster.start(name, { 'token-file': file, 'ack-default': 'step', ...flags });
      node.accessToken = ADMIN;
      return node;
    };
    primary = await startNode('primary');
    replica = await startNode('replica', { follow: primary.url });
    await cluster.inStep();
    await primary.set('shared/motto', 'hello');
    start = (await primary.status()).positions.visible;
    for (const key of ['bank/a', 'bank/b', 'shop', 'shop0', 'shopping']) await primary.set(key, 'secret');
  });
  after(() => cluster.dispose());

  function ask(
    node: NodeProcess,
    secret: string,
    method: string,
    [target, body]: Attempt,
    headers: Record<string, string> = {},
  ): Promise<Answer> {
    return node.request(method, target, {
      headers: { authorization: `Bearer ${secret}`, ...headers },
      ...(body !== undefined && { body }),
    });
  }

  /** Sends each attempt with the shop's token: to both nodes, on the fast path and behind Koa. */
  async function tryEverywhere(
    attempts: Readonly<Record<string, readonly Attempt[]>>,
    judge: (answer: Answer, what: string) => void,
  ): Promise<void> {
    for (const node of [primary, replica]) {
      for (const headers of [{}, BEHIND_KOA]) {
        for (const [route, ofRoute] of Object.entries(attempts)) {
          const methods = route.startsWith('GET') ? ['GET', 'HEAD'] : [route.split(' ')[0]!];
          for (const attempt of ofRoute) {
            for (const method of methods) {
              const answer = await ask(node, SHOP, method, attempt, headers);
              const what = `${method} ${attempt.join(' ')} on the ${node.name}: ${answer.body}`;
              expect(answer.body, what).not.to.include('secret');
              judge(answer, what);
            }
          }
        }
      }
    }
  }

  function expectRefusal({ status, body }: Answer, what: string): void {
    expect(status, what).to.equal(403);
    // The answer to HEAD has no body.
    if (body === '') return;
    expect(JSON.parse(body), what).to.deep.include({
      code: 'prefix-required',
      prefixes: ['shop/', 'shared/'],
    });
  }

  async function useTokens(node: NodeProcess, text: string): Promise<void> {
    const reloads = (): number => node.stderr.split('the access tokens changed').length;
    const before = reloads();
    const file = `${cluster.directory}/${node.name}.tokens`;
    await writeFile(`${file}.new`, text);
    await rename(`${file}.new`, file);
    await eventually(() => reloads() > before);
  }

  it('reads, counts, hears and changes nothing foreign, on any route', async () => {
    const position = (await primary.status()).positions.appended;
    const foreign = attemptsOn('bank', start);
    await tryEverywhere(foreign, expectRefusal);
    await tryEverywhere(TOO_WIDE, expectRefusal);

    for (const [route, { scope }] of DECLARED_ROUTES) {
      if (scope === 'open' || route in foreign || route in TOO_WIDE || KEYLESS.includes(route)) continue;
      if (route === DECLINING) continue;
      expect(scope, `this test has no attempt for ${route}`).to.be.oneOf(['admin', 'replication']);
      await tryEverywhere({ [route]: [[route.split(' ')[1]!]] }, ({ status }, what) => {
        expect(status, what).to.equal(403);
      });
    }
    expect((await primary.status()).positions.appended).to.equal(position);
  });

  it('has Redis commands run on its own keys only', async () => {
    for (const node of [primary, replica]) {
      for (const headers of [{}, BEHIND_KOA]) {
        const answerTo = async (prefix: string): Promise<RedisResponse['answer']> => {
          const transactions = [
            { commands: [['getdel', 'b']], watched: [], seed: 0, respVersion: 2 },
          ] as const;
          const request: RedisRequest = {
            version: EVALUATOR_VERSION,
            prefix,
            channelPrefix: `${prefix}channels/`,
            leafBytes: 4_096,
            transactions,
          };
          const { body } = await ask(node, SHOP, 'POST', ['/redis', json(request)], {
            ...headers,
            'idempotency-key': randomUUID(),
          });
          return (JSON.parse(body) as RedisResponse).answer;
        };
        expect(await answerTo('bank/')).to.deep.equal({ declined: 'token' });
        expect(await answerTo('shop/')).to.have.property('results');
      }
    }
    expect(await primary.get('bank/b')).to.equal('secret');
  });

  it('makes the same calls on its own keys, and they leave the others alone', async () => {
    await tryEverywhere(attemptsOn('shop', start), ({ status, body }, what) => {
      expect(status, what).to.equal(200);
      expect(body, what).not.to.match(/bank|shopping|shop0|"failed"/);
    });
    for (const key of ['bank/a', 'shop', 'shop0']) expect(await replica.get(key)).to.equal('secret');
  });

  it('learns no figure of the whole table from the status, the first page or an export', async () => {
    const status = JSON.parse((await ask(replica, SHOP, 'GET', ['/status?count=true'])).body) as object;
    expect(status).to.deep.include({
      role: 'replica',
      token: { name: 'shop', prefixes: ['shop/', 'shared/'] },
    });
    expect(status).not.to.have.any.keys('counts', 'disk', 'log', 'archive', 'keyCount');
    expect((await ask(replica, SHOP, 'GET', ['/'])).body).to.equal((await replica.request('GET', '/')).body);
    const { body } = await ask(replica, SHOP, 'GET', ['/export?prefix=shared/']);
    expect(JSON.parse(body.split('\n')[0]!)).to.include({ type: 'header', keys: 1 });
  });

  it('imports up to the first foreign line, under an id that other tokens do not see', async () => {
    const lines = ['shop/1', 'bank/a', 'shop/2'].map((key) => json({ key, value: 'x' })).join('\n');
    const { body } = await ask(primary, SHOP, 'POST', ['/import?id=nightly', lines]);
    const outcome = JSON.parse(body.trim().split('\n').at(-1)!) as object;
    expect(outcome).to.include({ code: 'prefix-required', line: 2, lines: 1 });
    const values = await Promise.all(['shop/1', 'bank/a', 'shop/2'].map((key) => primary.get(key)));
    expect(values).to.deep.equal(['x', 'secret', undefined]);
    expect((await ask(primary, NEXT_SHOP, 'GET', ['/import?id=nightly'])).status).to.equal(200);
    expect((await ask(primary, BANK, 'GET', ['/import?id=nightly'])).status).to.equal(404);
  });

  it('shares its idempotency keys with the token that replaces it, and with no other', async () => {
    for (const [index, idempotencyKey] of ['order', 'order-1'].entries()) {
      const count = async (node: NodeProcess, secret: string, team: string): Promise<string> => {
        const headers = { 'idempotency-key': idempotencyKey };
        return (await ask(node, secret, 'POST', [`/incr/${team}/count${index}`], headers)).body;
      };
      expect(await count(primary, SHOP, 'shop')).to.equal('1');
      expect(await count(replica, NEXT_SHOP, 'shop')).to.equal('1');
      expect(await count(replica, BANK, 'bank')).to.equal('1');
      expect(await count(primary, ADMIN, 'shop')).to.equal('2');
    }
  });

  it('serves the client, also for locks', async () => {
    const db = connect([replica.url, primary.url], { token: BANK });
    const lock = await db.lock('bank/report');
    const next = db.lock('bank/report');
    await lock.release();
    await (await next).release();
    const refusal: unknown = await db.lock('shop/report').catch((error: unknown) => error);
    expect(refusal).to.include({ code: 'prefix-required', status: 403 });
  });

  it('is named in the log, as is the token of an operator', async () => {
    await primary.set('shop/old/1', 'x');
    await ask(primary, SHOP, 'DELETE', ['/keys?prefix=shop/old/']);
    await ask(primary, SHOP, 'POST', [`/undo?prefix=shop/undone/&to=${start}`]);
    await ask(primary, BANK, 'POST', ['/import', json({ key: 'bank/c', value: 'secret' })]);
    for (const target of ['/promote', '/rejoin', '/admin/failover/pause', '/forget?node=gone']) {
      await primary.request('POST', target);
    }
    await eventually(() => /asks to forget.*\n/.test(primary.stderr));

    const logged = primary.stderr.match(/^\{.*\n/gm)!.map((line) => JSON.parse(line) as { message: string });
    const expected = {
      'a deletion of many keys begins': { token: 'shop', prefix: 'shop/old/' },
      'a deletion of many keys is done': { token: 'shop', prefix: 'shop/old/', keys: 1 },
      'an undo is done': { token: 'shop', prefix: 'shop/undone/' },
      'an import begins': { token: 'bank' },
      'an import is done': { token: 'bank', lines: 1 },
      'an operator asks to promote this node': { token: 'ops' },
      'an operator asks this node to rejoin': { token: 'ops' },
      'an operator asks to pause automatic failover': { token: 'ops' },
      'an operator asks to forget a member': { token: 'ops', member: 'gone' },
    };
    for (const [message, fields] of Object.entries(expected)) {
      const line = logged.findLast((each) => each.message === message);
      expect(line, message).to.include({ ...fields, client: '127.0.0.1' });
    }
    for (const secret of [ADMIN, SHOP, BANK]) expect(primary.stderr).not.to.include(secret);
  });

  describe('when the primary takes a prefix away', () => {
    let cut: Response;
    let kept: Response;
    let waiting: Promise<Answer>;

    before(async () => {
      const watch = (secret: string, prefix: string): Promise<Response> =>
        fetch(`${primary.url}/watch?prefix=${prefix}&limit=1`, {
          headers: { authorization: `Bearer ${secret}` },
        });
      const { visible } = (await primary.status()).positions;
      const next = visible.replace(/\d+$/, (lsn) => String(Number(lsn) + 1));
      waiting = ask(primary, SHOP, 'GET', [`/get/shared/motto?min=${next}&wait=30s`]);
      cut = await watch(SHOP, 'shared/');
      kept = await watch(BANK, 'bank/');
      await useTokens(primary, tokenFileText('prefix=shop/'));
      await primary.set('shared/motto', 'secret');
      await primary.set('bank/a', 'heard');
    });
    after(() => useTokens(primary, tokenFileText()));

    it('ends the watches of that token, and no others', async () => {
      expect(await cut.text().catch(() => 'cut')).to.equal('cut');
      expect(await kept.text()).to.include('heard');
    });

    it('refuses a read that was waiting', async () => {
      expect(JSON.parse((await waiting).body)).to.include({ code: 'prefix-required' });
    });

    it('refuses writes that a replica with the old file forwards', async () => {
      const large = 'x'.repeat(1_000_000);
      const writes: Attempt[] = [
        ['/set/shared/motto', 'x'],
        ['/set/shared/motto', large],
        batchOf({ del: 'shared/motto' }),
      ];
      for (const write of writes) {
        const { body } = await ask(replica, SHOP, 'POST', write);
        expect(JSON.parse(body)).to.deep.include({ code: 'prefix-required', prefixes: ['shop/'] });
      }
      expect(await primary.get('shared/motto')).to.equal('secret');
    });
  });
});

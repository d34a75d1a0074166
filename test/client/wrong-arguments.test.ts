/**
 * Calls every public method of the clients and the adapters with arguments of the wrong type, name and place. A
 * proxy records what a real node then accepts. Each slip has to be refused, to cause a warning, or to reach the
 * node with its meaning.
 */
import { once } from 'node:events';
import { type Server, createServer, request as httpRequest } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { inspect } from 'node:util';
import { expect } from 'chai';
import { KeyvShiplog } from '../../lib/client/adapters/keyv.ts';
import { ShiplogLevel } from '../../lib/client/adapters/level.ts';
import { ShiplogStore } from '../../lib/client/adapters/session.ts';
import { DRIVER, KEYV, LEVEL, SESSION_STORE } from '../../lib/client/adapters/signatures.ts';
import shiplogDriver from '../../lib/client/adapters/unstorage.ts';
import { CLIENT, JSON_VIEW, SINGLE_NODE } from '../../lib/client/calls/signatures.ts';
import { ImportUpload, ShiplogClient, connect, openAccess } from '../../lib/client/node-index.ts';
import { Replica } from '../../lib/embedded/replica.ts';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { warningsOf } from './warnings-of.ts';

type Meaning = keyof typeof SLIPS;
/** A right call of a method up to its options, and what a caller may mean by further arguments. */
type Sample = readonly [given: readonly unknown[], ...meanings: Meaning[]];

interface Subject {
  readonly described: object;
  readonly open: (options?: never) => object;
  readonly samples: Readonly<Record<string, Sample>>;
  /** These methods show whether a lifetime and a selection have survived the constructor. */
  readonly probes?: readonly [lifetime: string, selection: string];
}

const OTHER_POSITION = '9.abcd-7';
const named = (names: string, value: unknown): object[] =>
  names.split(' ').map((name) => ({ [name]: value }));

const SLIPS = {
  lifetime: [
    '7h',
    25_200,
    ['7h'],
    ...named('ttl TTL tll ttlMs expiresIn expireIn expire expiry maxAge lifetime time_to_live', '7h'),
    ...named('ttl ex EX px expirationTtl', 25_200),
    ...named('ttl', { hours: 7 }),
    ...named('expires expiresAt', '2520-01-01T00:00:00Z'),
    ...named('expires', new Date(Number.NaN)),
  ],
  condition: [
    'NX',
    OTHER_POSITION,
    ...named('ifPosition ifposition ifPostion ifMatch ifmatch if-match position etag cas', OTHER_POSITION),
    ...named('ifAbsent ifabsent ifNotExists onlyIfNew nx NX dryRun', true),
    ...named('overwrite', false),
  ],
  selection: [
    'tmp/',
    ['tmp/'],
    /^tmp/,
    new Map([['prefix', 'tmp/']]),
    Promise.resolve({ prefix: 'tmp/' }),
    (key: string) => key.startsWith('tmp/'),
    ...named('prefix Prefix prefx perfix prefixes keyPrefix startsWith match pattern namespace', 'tmp/'),
    ...named('key keys from after start gte', 'tmp/'),
    ...named('prefix', []),
  ],
} as const;

/** Each function returns true if a request that the node has accepted lacks the meaning of the slip. */
const LOSES: Readonly<Record<Meaning, (request: string) => boolean>> = {
  lifetime: (request) => /^POST \/(set|incr|batch|admin)/.test(request) && !/7h|2520/.test(request),
  // The key exists at another position, so no write with one of these conditions can succeed.
  condition: (request) => /^(DELETE|POST \/(?!mget))/.test(request),
  selection: (request) => /^\w+ \/(keys|watch|usage)/.test(request) && !request.includes('tmp'),
};
const JUNK = [undefined, null, 7, true, 'text', [], {}, () => {}];

describe('wrong arguments', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let proxy: Server;
  let url: string;
  let accepted: string[] = [];
  let warnings: readonly string[] = [];
  const access = openAccess();

  const [KEY, SET, DELETE] = [[['k']], [['k', 'v'], 'lifetime', 'condition'], [['k'], 'condition']] as const;
  const [NONE, SELECT] = [[[]], [[], 'selection']] as const;
  const BATCH = [[[{ set: 'k', value: 'v' }]], 'lifetime', 'condition'] as const;
  const UPDATE = [['k', () => '1'], 'lifetime', 'condition'] as const;
  const COUNTERS = {
    touch: [['k', '1d'], 'condition'],
    incr: [['k'], 'lifetime', 'condition'],
  } as const;
  const SUBJECTS: Readonly<Record<string, Subject>> = {
    Client: {
      described: CLIENT,
      open: () => connect(url),
      samples: {
        ...each('get entry getBytes entryBytes allowsFormat', KEY),
        ...each('entriesBytes versions settle', [[['k']]]),
        ...each('list listBytes keys page count watch watchBytes', SELECT),
        ...each('update updateBytes', UPDATE),
        ...each('now hasPrimary at', NONE),
        ...COUNTERS,
        set: SET,
        del: DELETE,
        batch: BATCH,
        clear: SELECT,
        lock: [['name'], 'lifetime'],
        json: KEY,
        reconfigure: [[[]]],
      },
    },
    JsonView: {
      described: JSON_VIEW,
      open: () => connect(url).json(''),
      samples: { get: KEY, set: SET, del: DELETE, update: UPDATE, list: SELECT, watch: SELECT },
    },
    ShiplogClient: {
      described: SINGLE_NODE,
      open: () => new ShiplogClient({ ...access, url }),
      samples: {
        ...each('get getBytes', KEY),
        ...each('keys countKeys usage deleteKeys', SELECT),
        ...each('primaryPosition traffic queues status isHealthy resumeFailover', NONE),
        ...each('rejoin finishUpgrade promote', [[], 'condition']),
        ...COUNTERS,
        set: SET,
        del: DELETE,
        batch: BATCH,
        digest: [[0]],
        forget: DELETE,
        pauseFailover: [[], 'lifetime'],
      },
    },
    KeyvShiplog: {
      described: KEYV,
      open: (options) => new KeyvShiplog(url, options),
      probes: ['set', 'clear'],
      samples: {
        ...each('get has', KEY),
        ...each('getMany hasMany', [[['k']]]),
        set: SET,
        setMany: [[[{ key: 'k', value: 'v' }]], 'lifetime', 'condition'],
        delete: DELETE,
        clear: SELECT,
        iterator: SELECT,
      },
    },
    ShiplogStore: {
      described: SESSION_STORE,
      open: (options) => new ShiplogStore(url, options),
      probes: ['set', 'clear'],
      samples: {
        ...each('all length clear', SELECT),
        ...each('set touch', [['k', {}], 'lifetime', 'condition']),
        get: KEY,
        destroy: DELETE,
      },
    },
    shiplogDriver: {
      described: DRIVER,
      open: (options) => shiplogDriver({ urls: url, ...(options as object | undefined) }),
      probes: ['setItem', 'clear'],
      samples: {
        ...each('hasItem getItem getMeta', KEY),
        ...each('getKeys clear', SELECT),
        ...each('getInstance dispose', NONE),
        setItem: SET,
        removeItem: DELETE,
        watch: [[() => {}], 'selection'],
      },
    },
    ShiplogLevel: {
      described: LEVEL,
      open: (options) => new ShiplogLevel(url, options),
      probes: ['put', 'clear'],
      samples: {
        ...each('clear iterator keys values', SELECT),
        put: SET,
        del: DELETE,
        batch: [[[{ type: 'put', key: 'k', value: 'v' }]], 'lifetime', 'condition'],
      },
    },
  };

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
    proxy = createServer((request, response) => {
      void buffer(request).then((body) => {
        const { method, headers } = request;
        const forwarded = httpRequest(node.url + request.url, { method, headers }, (answer) => {
          if (answer.statusCode === 200) accepted.push(`${method} ${request.url} ${body.toString()}`);
          answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
        });
        response.on('close', () => forwarded.destroy());
        forwarded.on('error', () => response.destroy()).end(body);
      });
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    await restoreKeys();
  });
  after(async () => {
    proxy.closeAllConnections();
    proxy.close();
    await cluster.dispose();
  });

  async function restoreKeys(): Promise<void> {
    const keys = ['k', 'keyv//k', 'session/k', 'unstorage/k', 'level/k'];
    await connect(node.url).batch([...keys.map((key) => ({ set: key, value: '1' })), { del: 'lock/name' }]);
  }

  /** Runs a call to its end, and returns whether the node has accepted a request that lacks the meaning. */
  async function loses(meaning: Meaning, open: () => object, method: string, given: readonly unknown[]) {
    accepted = [];
    // A refusal is a right outcome, so only the requests count.
    warnings = await warningsOf(() => run(open, method, given).catch(() => {}));
    if (accepted.some(LOSES.condition)) await restoreKeys();
    return accepted.some(LOSES[meaning]);
  }

  async function losesSilently(...call: Parameters<typeof loses>): Promise<boolean> {
    return (await loses(...call)) && warnings.length === 0;
  }

  /** A watch of a quiet node yields nothing, so it ends when the node has accepted it. */
  async function run(open: () => object, method: string, given: readonly unknown[]): Promise<void> {
    const subject = open() as Record<string, (...given: unknown[]) => unknown>;
    if (subject instanceof ShiplogStore) return runWithCallback(subject, method, given);
    const result = (await subject[method]!(...given)) as
      | Partial<AsyncGenerator & AsyncDisposable>
      | undefined;
    await subject['dispose']?.();
    if (result?.next === undefined) return result?.[Symbol.asyncDispose]?.();
    let isOver = false;
    const first = result.next().finally(() => (isOver = true));
    if (!method.startsWith('watch')) return void (await first);
    first.catch(() => {});
    while (!isOver && accepted.length === 0) await new Promise((resolve) => setImmediate(resolve));
    await connect(node.url).batch(['k', 'tmp/'].map((key) => ({ set: key, value: '1' })));
    await first;
    await result.return!(undefined);
  }

  for (const [title, { described, open, samples, probes }] of Object.entries(SUBJECTS)) {
    it(`are described for each public method of ${title}`, () => {
      // Level's other methods are those of abstract-level.
      const methods = title === 'ShiplogLevel' ? Object.keys(samples) : methodsOf(open());
      expect(methods).to.include.members(methodsOf(open()));
      expect(Object.keys(described).filter(isPublic)).to.have.members(methods);
      expect(Object.keys(samples)).to.have.members(methods);
    });

    it(`never silently cost a lifetime, condition or selection in a method of ${title} (slow)`, async () => {
      const found: string[] = [];
      for (const [method, [right, ...meanings]] of Object.entries(samples)) {
        for (const meaning of meanings) {
          // In the place of a callback, a function is no slip.
          const slips = SLIPS[meaning].filter(
            (slip) => typeof slip !== 'function' || title !== 'ShiplogStore',
          );
          for (const given of slips.flatMap((slip) => placesOf(slip, right))) {
            if (await losesSilently(meaning, open, method, given)) {
              found.push(`${meaning}: ${method}${shown(given)}`);
            }
          }
        }
      }
      expect(found).to.deep.equal([]);
    });

    if (probes === undefined) {
      it(`stop each changing method of ${title}, if it does not know them`, async () => {
        const found: string[] = [];
        for (const [method, [sample, ...meanings]] of Object.entries(samples)) {
          if (!meanings.includes('condition') && !/^(clear|deleteKeys|lock|\w+Failover)$/.test(method)) {
            continue;
          }
          const takesRange = method === 'deleteKeys' || method === 'clear';
          const right = takesRange ? [{ prefix: 'k' }] : sample;
          const calls = [{ colour: 'red' }, 'other'].flatMap((slip) => placesOf(slip, right));
          for (const given of takesRange ? [[{ prefix: 'k', colour: 'red' }], ...calls] : calls) {
            // The second argument of `promote` is its signal.
            if (method === 'promote' && given.length === 2) continue;
            if (await loses('condition', open, method, given)) found.push(method + shown(given));
          }
        }
        expect(found).to.deep.equal([]);
      });
    }

    it(`that ask for a dry run stop each changing method of ${title}`, async () => {
      const found: string[] = [];
      for (const [method, [sample, ...meanings]] of Object.entries(samples)) {
        if (!meanings.includes('condition') && !/^(clear|deleteKeys|lock|\w+Failover)$/.test(method)) {
          continue;
        }
        const takesRange = method === 'deleteKeys' || (method === 'clear' && title === 'Client');
        const right = takesRange ? [{ prefix: 'k' }] : sample;
        for (const slip of named('dryRun dry_run DRY-RUN', true)) {
          for (const gap of [[], [undefined], [undefined, undefined]]) {
            const given = [...right, ...gap, slip];
            if (await loses('condition', open, method, given)) found.push(method + shown(given));
          }
        }
      }
      expect(found).to.deep.equal([]);
    });

    it(`make no other method of ${title} write or list (slow)`, async () => {
      const found: string[] = [];
      for (const [method, [right, meaning]] of Object.entries(samples)) {
        if (meaning !== undefined) continue;
        for (const given of JUNK.flatMap((junk) => [[junk], [...right, junk]])) {
          const hasWritten = await loses('condition', open, method, given);
          // The probe for the primary's position is a write that changes nothing.
          const isProbe = method === 'primaryPosition';
          if ((hasWritten && !isProbe) || accepted.some(LOSES.selection)) found.push(method + shown(given));
        }
      }
      expect(found).to.deep.equal([]);
    });

    if (probes === undefined) continue;
    it(`never silently cost a lifetime or prefix in the options of a new ${title}`, async () => {
      const found: string[] = [];
      for (const [meaning, method, slips] of [
        ['lifetime', probes[0], named('ttl TTL defaultTtl expiresIn maxAge', '7h')],
        ['selection', probes[1], named('prefix Prefix prefx keyPrefix base', 'tmp/')],
      ] as const) {
        for (const slip of slips) {
          const isLost = await losesSilently(meaning, () => open(slip as never), method, samples[method]![0]);
          if (isLost) found.push(`${meaning}: new${shown([slip])}`);
        }
      }
      expect(found).to.deep.equal([]);
    });
  }

  it('are described for each public method of the embedded replica', () => {
    expect(Object.keys(CLIENT)).to.include.members(methodsOf(Object.create(Replica.prototype) as object));
  });

  it('cost nothing in silence inside an entry of Keyv, or an operation or a limit of Level', async () => {
    const [keyv, level] = [SUBJECTS['KeyvShiplog']!.open, SUBJECTS['ShiplogLevel']!.open];
    const entry = { key: 'k', value: 'v' };
    expect({
      ttl: await loses('lifetime', keyv, 'setMany', [[{ ...entry, ttl: '7h' }]]),
      expiresIn: await losesSilently('lifetime', keyv, 'setMany', [[{ ...entry, expiresIn: '7h' }]]),
      operation: await losesSilently('lifetime', level, 'batch', [[{ type: 'put', ...entry, ttl: '7h' }]]),
      limit: await loses('selection', level, 'clear', [{ limit: '0' }]),
    }).to.deep.equal({ ttl: false, expiresIn: false, operation: false, limit: false });
  });

  it('that ask for a dry run stop a chained batch of Level, and an upload', async () => {
    const level = new ShiplogLevel(url);
    await level.open();
    expect(await loses('condition', () => level.batch().put('k', 'v'), 'write', [{ dryRun: true }])).to.equal(
      false,
    );
    expect(() => new ImportUpload({ dryRun: true } as never)).to.throw(/has no dry run/);
  });

  it('that turn a dry run off stop nothing', async () => {
    for (const dryRun of [false, 0, 'false']) {
      expect(await loses('condition', () => connect(url), 'set', ['k', 'v', { dryRun }])).to.equal(true);
      expect(warnings).to.deep.equal([]);
    }
  });

  it('do not empty a sublevel of Level', async () => {
    const outer = new ShiplogLevel(url).sublevel('outer');
    for (const sublevel of [outer, outer.sublevel('inner')]) {
      expect(await loses('selection', () => sublevel, 'clear', ['tmp/'])).to.equal(false);
    }
  });

  it('do not widen a deletion that has a prefix', async () => {
    const { open } = SUBJECTS['Client']!;
    const found: string[] = [];
    for (const slip of [{ befor: 'k' }, { dryRun: true }, { limit: 1 }, { after: 'k' }, { match: 'k1' }]) {
      if (await loses('condition', open, 'clear', [{ prefix: 'k', ...slip }])) found.push(shown([slip]));
    }
    expect(found).to.deep.equal([]);
  });

  it('are refused if a selection stands in the place of the options', async () => {
    const selections = SLIPS.selection.filter((slip) => Object.getPrototypeOf(slip) !== Object.prototype);
    const found: string[] = [];
    for (const [title, { open, samples }] of Object.entries(SUBJECTS)) {
      for (const [method, [right, meaning]] of Object.entries(samples)) {
        if (meaning !== 'selection') continue;
        for (const slip of selections.filter(
          (each) => typeof each !== 'function' || title !== 'ShiplogStore',
        )) {
          if (await loses(meaning, open, method, [...right, slip])) {
            found.push(`${title}.${method}${shown([slip])}`);
          }
        }
      }
    }
    expect(found).to.deep.equal([]);
  });

  it('are refused if no caller can mean them otherwise', async () => {
    const found: string[] = [];
    for (const [title, meaning, method, ...given] of [
      ['Client', 'selection', 'keys', { prefx: 'tmp/' }],
      ['Client', 'selection', 'count', { prefix: null }],
      ['Client', 'lifetime', 'set', 'k', 'v', '7h'],
      ['Client', 'lifetime', 'lock', 'name', { px: 500 }],
      ['Client', 'condition', 'set', 'k', 'v', { ifPostion: OTHER_POSITION }],
      ['Client', 'condition', 'incr', 'k', { if_absent: true }],
      ['Client', 'condition', 'del', 'k', OTHER_POSITION],
      ['Client', 'condition', 'touch', 'k', '1d', { NX: true }],
      ['JsonView', 'condition', 'set', {}, 'v'],
      ['ShiplogClient', 'condition', 'del', 'k', { ifMatch: OTHER_POSITION }],
      ['ShiplogClient', 'condition', 'deleteKeys', { prefix: 'k' }, { dryRun: true }],
      ['ShiplogClient', 'condition', 'promote', { dryRun: true }],
      ['ShiplogClient', 'condition', 'finishUpgrade', { isDryRun: true }],
      ['KeyvShiplog', 'selection', 'clear', { prefix: 'tmp/' }],
      ['KeyvShiplog', 'condition', 'setMany', [['k', 'v']]],
      ['KeyvShiplog', 'lifetime', 'setMany', [{ key: 'k', value: 'v', expiresIn: '7h' }]],
      ['KeyvShiplog', 'lifetime', 'set', 'k', 'v', 'soon'],
      ['shiplogDriver', 'lifetime', 'setItem', 'k', 'v', { expirationTtl: 60 }],
      ['shiplogDriver', 'lifetime', 'setItem', 'k', 'v', { ttl: Number.NaN }],
      ['shiplogDriver', 'condition', 'setItem', 'k', 'v', { ttl: 60, ifNotExists: true }],
      ['shiplogDriver', 'condition', 'removeItem', 'k', { etag: 'a' }],
      ['shiplogDriver', 'selection', 'clear', '', { match: 'tmp/' }],
      ['ShiplogLevel', 'selection', 'clear', { start: 'tmp/' }],
    ] as const) {
      if (await loses(meaning, SUBJECTS[title]!.open, method, given)) found.push(method + shown(given));
    }
    expect(found).to.deep.equal([]);
  });
});

function each(methods: string, sample: Sample): Record<string, Sample> {
  return Object.fromEntries(methods.split(' ').map((method) => [method, sample]));
}

/** Returns the calls that have the slip where the options are due, and one place later. */
function placesOf(slip: unknown, right: readonly unknown[]): (readonly unknown[])[] {
  return [
    [...right, slip],
    [...right, undefined, slip],
  ];
}

/** The session store reports to its last argument. */
function runWithCallback(store: object, method: string, given: readonly unknown[]): Promise<void> {
  return new Promise((resolve) => {
    const call = Reflect.get(store, method) as (...given: unknown[]) => void;
    const callbackIndex = call.length - 1;
    const filled = Array.from({ length: Math.max(given.length, call.length) }, (_, index) => given[index]);
    const hasCallback = filled[callbackIndex] == null;
    if (hasCallback) filled[callbackIndex] = () => resolve();
    call.apply(store, filled);
    if (!hasCallback) resolve();
  });
}

function methodsOf(subject: object): string[] {
  const prototype = Object.getPrototypeOf(subject) as object;
  const holder = prototype === Object.prototype ? subject : prototype;
  return Object.entries(Object.getOwnPropertyDescriptors(holder))
    .filter(([name, { value }]) => typeof value === 'function' && isPublic(name))
    .map(([name]) => name);
}

function isPublic(name: string): boolean {
  return name !== 'constructor' && !name.startsWith('_');
}

function shown(given: readonly unknown[]): string {
  return `(${given.map((argument) => inspect(argument, { breakLength: Infinity })).join(', ')})`;
}

import { Readable } from 'node:stream';
import { expect } from 'chai';
import { createStorage } from 'unstorage';
import { KeyvShiplog } from '../../lib/client/adapters/keyv.ts';
import shiplogDriver from '../../lib/client/adapters/unstorage.ts';
import { type Client, type Entry, PreconditionFailed, connect } from '../../lib/client/index.ts';
import { ShiplogClient, openAccess } from '../../lib/client/node-index.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { warningsOf } from './warnings-of.ts';

/** Lets a test pass an argument that the types forbid. */
function untyped(value: unknown): never {
  return value as never;
}

describe("the client's arguments", () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let db: Client;
  let requestCount: number;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
  });
  beforeEach(() => {
    requestCount = 0;
    db = connect(node.url, { fetch: (url, init) => ((requestCount += 1), fetch(url, init)) });
  });
  after(() => cluster.dispose());

  const WRONG_CALLS: readonly (readonly [title: string, code: string, call: () => Promise<unknown>])[] = [
    ['a bigint as a value', 'bad-request', () => db.set('x', untyped(1n))],
    ['a bigint as a key', 'bad-key', () => db.get(untyped(1n))],
    ['a bigint as a ttl', 'bad-request', () => db.set('x', 'v', { ttl: untyped(1n) })],
    ['a bigint as an expiry time', 'bad-request', () => db.set('x', 'v', { expires: untyped(1n) })],
    ['a bigint as the ttl of a touch', 'bad-request', () => db.touch('x', untyped(1n))],
    ['a bigint as a window', 'bad-request', () => db.incr('x', { window: untyped(1n) })],
    ['a number as a timeout', 'bad-request', () => db.get('x', { timeout: untyped(5) })],
    ['no key to delete', 'bad-key', () => db.del(untyped(undefined))],
    ['no key to increment', 'bad-key', () => db.incr(untyped(undefined))],
    ['half an emoji as a key', 'bad-key', () => db.touch('\ud83d', '1m')],
    ['a line break in a position', 'bad-request', () => db.set('x', 'v', { ifPosition: '1.aaaa-1\n2' })],
    ['two conditions', 'bad-request', () => db.set('x', 'v', { ifAbsent: true, ifPosition: '1.aaaa-1' })],
  ];
  for (const [title, code, call] of WRONG_CALLS) {
    it(`fail only their own call, unsent, with ${title}`, async () => {
      const [error] = await Promise.all([rejectionOf(call()), db.set('good', title), db.get('other')]);
      expect(error).to.include({ code });
      expect(requestCount).to.equal(2);
    });
  }

  for (const [options, advice] of [
    [{ EX: 60 }, 'use ttl'],
    [{ px: 500 }, 'use ttl'],
    [{ expiration: { type: 'EX', value: 60 } }, 'use ttl'],
    [{ EXAT: 1 }, 'use expires'],
    [{ KEEPTTL: true }, "use ttl: 'keep'"],
    [{ NX: true }, 'use ifAbsent'],
    [{ ifMatch: '1.aaaa-1' }, 'use ifPosition'],
    ['EX', 'expected an object'],
    [60, 'expected an object'],
  ] as const) {
    it(`name the right option in place of ${JSON.stringify(options)}`, async () => {
      const single = new ShiplogClient({ ...openAccess(), url: node.url });
      for (const client of [db, single]) {
        const error = await rejectionOf(client.set('foreign', 'v', untyped(options)));
        expect(error.message).to.include(advice);
      }
      expect(await node.get('foreign')).to.equal(undefined);
    });
  }

  it('keep a key that is deleted with the condition of a batch', async () => {
    await db.set('guarded', 'v');
    const error = await rejectionOf(db.del('guarded', untyped({ ifMatch: '1.aaaa-1' })));
    expect(error.message).to.include('use ifPosition');
    expect(await node.get('guarded')).to.equal('v');
  });

  it('make a write conditional with ifAbsent, in both clients', async () => {
    const single = new ShiplogClient({ ...openAccess(), url: node.url });
    const ifAbsent = true;
    await db.set('once', '1', { ifAbsent });
    for (const call of [
      () => db.set('once', '2', { ifAbsent }),
      () => db.set('once', '2', { ifAbsent, expires: '2100-01-01T00:00:00Z' }),
      () => db.incr('once', { ifAbsent }),
      () => single.set('once', '2', { ifAbsent }),
    ]) {
      expect(await rejectionOf(call())).to.be.instanceOf(PreconditionFailed);
    }
    expect(await node.get('once')).to.equal('1');
    await db.set('once', '3', { ifAbsent: false });
  });

  it('may be null for no options, or come from map and forEach', async () => {
    await db.set('loop/1', 'v', untyped(null));
    const [get, del] = [db.get.bind(db), db.del.bind(db)] as ((key: string) => Promise<unknown>)[];
    expect(await Promise.all(['loop/1', 'loop/2'].map(get!))).to.deep.equal(['v', undefined]);
    expect(await Readable.from(db.keys(untyped(null))).toArray()).to.include('loop/1');
    expect(await Promise.all(['loop/1', 'loop/2'].map(del!))).to.deep.equal([true, false]);
  });

  it('get one warning for an unknown option of a read', async () => {
    const warnings = await warningsOf(async () => {
      await db.set('traced', 'v');
      await db.entry('traced', untyped({ traceId: 1 }));
      expect(await db.get('traced', untyped({ traceId: 2 }))).to.equal('v');
    });
    expect(warnings).to.deep.equal(['Shiplog: entry has no option traceId, and ignores it']);
  });

  it('get advice on an option that may cost data, even after a warning of the same name', async () => {
    const options = untyped({ match: 'a*' });
    const warnings = await warningsOf(() => Promise.all([db.get('aged', options), db.count(options)]));
    expect(warnings).to.deep.equal([
      'Shiplog: get has no option match, and ignores it',
      'Shiplog: count has no option match, and ignores it: use prefix or from or before or limit',
    ]);
  });

  it('may be a duration where an adapter takes a number', async () => {
    const storage = createStorage({
      driver: shiplogDriver({ urls: db, prefix: 'life/', ttl: untyped('1h') }),
    });
    await storage.setItem('default', 'v');
    await storage.setItem('digits', 'v', { ttl: '3600' });
    await storage.setItem('own', 'v', { ttl: '60m' });
    await new KeyvShiplog(db, { prefix: 'life/' }).set('keyv', 'v', untyped('1h'));
    const nowMs = await db.now();
    const entries = (await Readable.from(db.list({ prefix: 'life/' })).toArray()) as Entry[];
    const hours = entries.map(({ expires }) => Math.round((Date.parse(expires!) - nowMs) / 3_600_000));
    expect(hours).to.deep.equal([1, 1, 1, 1]);
  });

  it('may be a number as the key of a counter, and a bigint in a batch', async () => {
    expect(await Promise.all([db.incr(untyped(42)), db.incr(untyped(42))])).to.deep.equal([1n, 2n]);
    expect(await db.touch(untyped(42), '1h')).to.equal(true);
    const { results } = await db.batch([{ incr: '42', by: 2n ** 60n }]);
    expect(results[0]).to.include({ value: String(2n ** 60n + 2n) });
  });
});

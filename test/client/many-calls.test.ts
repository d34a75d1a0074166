import { getEventListeners } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Client, LimitReached, connect } from '../../lib/client/index.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';
import { type Fetch, silent } from './fake-fetch.ts';

function times<Result>(count: number, call: (index: number) => Result): Result[] {
  return Array.from({ length: count }, (_, index) => call(index));
}

describe('the client, with many calls at once,', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let db: Client;
  let paths: string[];
  let inFlightMax: number;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
  });
  beforeEach(() => {
    paths = [];
    inFlightMax = 0;
    let inFlight = 0;
    const counting: Fetch = (url, init) => {
      paths.push(url.slice(node.url.length));
      inFlight += 1;
      inFlightMax = Math.max(inFlightMax, inFlight);
      return fetch(url, init).finally(() => (inFlight -= 1));
    };
    db = connect(node.url, { fetch: counting });
  });
  after(() => cluster.dispose());

  describe('shares a request', () => {
    it('among increments, and gives each its own count', async () => {
      const counts = await Promise.all(times(500, () => db.incr('shared', { by: 2n, ttl: '1h' })));
      expect(counts).to.deep.equal(times(500, (index) => BigInt(2 * index + 2)));
      expect(paths).to.deep.equal(['/batch']);
      expect(await db.entry('shared')).to.have.property('expires');
    });

    it('among calls with the same ack and timeout', async () => {
      const options = { ack: 'memory', timeout: '5s' } as const;
      const [counts] = await Promise.all([
        Promise.all(times(3, () => db.incr('quick', options))),
        Promise.all(times(3, (index) => db.set(`sure/${index}`, 'v', { ack: 'local' }))),
      ]);
      expect(counts).to.deep.equal([1n, 2n, 3n]);
      expect(paths).to.deep.equal(['/batch?ack=memory', '/batch?ack=local']);
    });

    it('among calls with signals, and leaves no listener on a signal', async () => {
      const { signal } = new AbortController();
      await Promise.all(times(100, (index) => db.set(`signalled/${index}`, 'v', { signal })));
      await Promise.all(times(100, (index) => db.get(`signalled/${index}`, { signal })));
      expect(paths).to.deep.equal(['/batch', '/mget']);
      await eventually(() => getEventListeners(signal, 'abort').length === 0);
    });
  });

  it('refuses only the increments that exceed their limit or find no number', async () => {
    await db.set('text', 'no number');
    const [ofText, ...limited] = await Promise.allSettled([
      db.incr('text'),
      ...times(20, () => db.incr('limit', { max: 7 })),
    ]);
    expect(ofText).to.have.nested.property('reason.code', 'not-a-number');
    const counts = limited.flatMap((end) => (end.status === 'fulfilled' ? [Number(end.value)] : []));
    expect(counts).to.have.members([1, 2, 3, 4, 5, 6, 7]);
    for (const end of limited) {
      if (end.status === 'rejected') expect(end.reason).to.be.instanceOf(LimitReached);
    }
    expect(await db.get('limit')).to.equal('7');
  });

  it("refuses only the calls for keys beyond its token's prefixes", async () => {
    const [tokenFile, token] = [join(cluster.directory, 'tokens'), 's'.repeat(32)];
    const lines = `replication ${'n'.repeat(32)}\nclient-write name=shop prefix=shop/ ${token}\n`;
    await writeFile(tokenFile, lines, { mode: 0o600 });
    const shop = connect((await cluster.start('teams', { 'token-file': tokenFile })).url, { token });
    for (const call of [
      (key: string) => shop.set(key, '1'),
      (key: string) => shop.get(key),
      (key: string) => shop.incr(key),
      (key: string) => shop.touch(key, '1h'),
    ]) {
      const [, refusal] = await Promise.all([call('shop/own'), rejectionOf(call('bank/foreign'))]);
      expect(refusal).to.include({ code: 'prefix-required' });
    }
    expect(await shop.get('shop/own')).to.equal('2');
  });

  it('does not send a call that is aborted in its turn, and sends the others', async () => {
    const [aborted, kept] = [new AbortController(), new AbortController()];
    const dropped = rejectionOf(db.set('dropped', 'v', { signal: aborted.signal }));
    const sent = db.set('kept', 'v', { signal: kept.signal });
    aborted.abort(new Error('not wanted'));
    expect(await dropped).to.equal(aborted.signal.reason);
    await sent;
    expect([await node.get('dropped'), await node.get('kept')]).to.deep.equal([undefined, 'v']);
  });

  it('aborts a shared request only when all its calls are aborted', async () => {
    const requests: AbortSignal[] = [];
    db = connect(node.url, { fetch: (url, init) => (requests.push(init.signal!), silent(url, init)) });
    const controllers = times(2, () => new AbortController());
    const ends = controllers.map(({ signal }) => rejectionOf(db.get('key', { signal })));
    await eventually(() => requests.length === 1);
    for (const [index, controller] of controllers.entries()) {
      expect(requests[0]!.aborted).to.equal(false);
      controller.abort(new Error(`call ${index}`));
      expect(await ends[index]).to.equal(controller.signal.reason);
    }
    expect(requests[0]!.aborted).to.equal(true);
  });

  it('has at most 64 writes in flight, and queues the rest', async () => {
    await Promise.all(times(300, (index) => db.set(`bounded/${index}`, 'v', { ifAbsent: true })));
    expect(inFlightMax).to.equal(64);
    expect(await db.count({ prefix: 'bounded/' })).to.equal(300);
  });

  it('reads and locks while writes are stuck, and says that a queued write was not sent', async () => {
    const end = new AbortController();
    db = connect(node.url, { fetch: (url, init) => (url.includes('/touch/') ? silent : fetch)(url, init) });
    const alone = { signal: end.signal, ifPosition: '1.aaaa-1' };
    const stuck = times(64, (index) => rejectionOf(db.touch(`stuck/${index}`, '1h', alone)));
    const error = await rejectionOf(db.set('queued', 'v', { timeout: '50ms' }));
    expect(error).to.include({ code: 'timeout' });
    expect(error.message).to.include('not sent');
    expect(await db.get('queued')).to.equal(undefined);
    await (await db.lock('beside')).release();
    end.abort();
    await Promise.all(stuck);
    await db.set('queued', 'v');
  });

  it('lets no call wait for another on Cloudflare Workers, which may drop a call', async () => {
    Object.defineProperty(navigator, 'userAgent', { value: 'Cloudflare-Workers', configurable: true });
    const end = new AbortController();
    try {
      db = connect(node.url, { fetch: (url, init) => (url.includes('/touch/') ? silent : fetch)(url, init) });
      const { signal } = end;
      const alone = { signal, ifPosition: '1.aaaa-1' };
      for (let index = 0; index < 100; index += 1) void rejectionOf(db.touch('dropped', '1h', alone));
      void db.update('edge', () => new Promise(() => {}), { signal });
      expect(await db.update('edge', () => 'done', { timeout: '5s' })).to.equal('done');
    } finally {
      end.abort();
      Reflect.deleteProperty(navigator, 'userAgent');
    }
  });

  describe('runs the updates of one key', () => {
    it('one after another, with two requests each', async () => {
      const values = await Promise.all(times(50, () => db.update('turns', (value = '') => `${value}x`)));
      expect(values).to.deep.equal(times(50, (index) => 'x'.repeat(index + 1)));
      expect(paths).to.have.length(100);
    });

    it('beside the updates of another client, and loses none', async () => {
      const clients = [db, connect(node.url)];
      await Promise.all(
        times(20, (index) => clients[index % 2]!.update('both', (value = '') => `${value}x`)),
      );
      expect(await node.get('both')).to.have.length(20);
    });

    it('also after one of them has thrown or is stuck', async () => {
      const stuck = Promise.withResolvers<string>();
      const throwing = rejectionOf(db.update('after', () => Promise.reject(new Error('thrown'))));
      const late = rejectionOf(db.update('after', () => stuck.promise, { timeout: '1s' }));
      const impatient = rejectionOf(db.update('after', () => 'impatient', { timeout: '1ms' }));
      expect(await db.update('after', (value) => `after ${value}`)).to.equal('after undefined');
      stuck.resolve('late');
      expect(await throwing).to.include({ message: 'thrown' });
      for (const error of await Promise.all([late, impatient])) expect(error).to.include({ code: 'timeout' });
      await pause(20);
      expect(await node.get('after')).to.equal('after undefined');
    });
  });
});

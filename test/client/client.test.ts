import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { build } from 'esbuild';
import {
  type Client,
  LimitReached,
  OutcomeUnknown,
  PositionLost,
  PreconditionFailed,
  comparePositions,
  connect,
} from '../../lib/client/index.ts';
import { openReplica } from '../../lib/embedded/open-replica.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { type Fetch, silent } from './fake-fetch.ts';

describe('the client', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let db: Client;
  let sent: string[];
  const noting: Fetch = (url, init) => (sent.push(url), fetch(url, init));

  before(async () => {
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair();
  });
  beforeEach(() => {
    sent = [];
    db = connect(replica.url, { fetch: noting });
  });
  after(() => cluster.dispose());

  it('imports no package and no module of Node.js', async () => {
    const { metafile } = await build({
      entryPoints: [join(import.meta.dirname, '../../lib/client/index.ts')],
      bundle: true,
      metafile: true,
      format: 'esm',
      platform: 'neutral',
      write: false,
    });
    expect(Object.keys(metafile.inputs).filter((path) => path.includes('node_modules'))).to.deep.equal([]);
    expect(Object.values(metafile.outputs).flatMap(({ imports }) => imports)).to.deep.equal([]);
  });

  it('keeps every key and value as it is', async () => {
    for (const text of ['.', '..', 'a/../b', '?#%+ ', '\ufeffbom', '\0', '🚢', '123456789012345678901']) {
      await db.set(text, text);
      expect(await db.get(text)).to.equal(text);
      expect([await db.del(text), await db.del(text), await db.get(text)]).to.deep.equal([
        true,
        false,
        undefined,
      ]);
    }
    expect(await rejectionOf(db.set('key', '\ud800'))).to.include({ code: 'bad-utf8' });
    expect(await rejectionOf(db.set('key', {} as string))).to.include({ code: 'bad-request' });
  });

  it('writes no other key in place of . and .., which no URL can name', async () => {
    const countBefore = await db.count();
    for (const key of ['.', '..']) {
      expect([await db.incr(key), await db.touch(key, '1m')]).to.deep.equal([1n, true]);
      expect(await db.entry(key)).to.have.property('expires');
      expect([await db.get(key), await db.del(key)]).to.deep.equal(['1', true]);
    }
    expect(await db.count()).to.equal(countBefore);
  });

  it('begins a window in a counter that has no deadline', async () => {
    await db.set('attempts', '9');
    expect(await db.incr('attempts', { window: '1h', max: 2 })).to.equal(1n);
    expect(await db.entry('attempts')).to.have.property('expires');
  });

  it('sends the calls of one turn together, and fails only the wrong one', async () => {
    const keys = Array.from({ length: 100 }, (_, index) => `turn/${index}`);
    await Promise.all(keys.map((key) => db.set(key, key)));
    expect(await Promise.all(keys.map((key) => db.get(key)))).to.deep.equal(keys);
    expect(sent).to.deep.equal([`${replica.url}/batch`, `${replica.url}/mget`]);
    const ends = await Promise.allSettled(['a', '', 'b'].map((key) => db.set(key, 'v')));
    expect(ends.map(({ status }) => status)).to.deep.equal(['fulfilled', 'rejected', 'fulfilled']);
  });

  it('has classes for the refusals that programs handle', async () => {
    await db.set('taken', 'v', { ifPosition: null });
    expect(await rejectionOf(db.set('taken', 'w', { ifPosition: null }))).to.be.instanceOf(
      PreconditionFailed,
    );
    expect(await db.incr('limited', { max: 1n, ttl: '1m' })).to.equal(1n);
    expect(await rejectionOf(db.incr('limited', { max: 1n })))
      .to.be.instanceOf(LimitReached)
      .and.have.property('retryAfterS')
      .above(0);
  });

  it('lists, counts and clears more than a page, also through a replica', async () => {
    await Promise.all(
      Array.from({ length: 1_200 }, (_, index) =>
        db.set(`many/${String(index).padStart(4, '0')}`, String(index)),
      ),
    );
    const values: number[] = [];
    for await (const { value } of db.list({ prefix: 'many/', reverse: true, limit: 1_100 })) {
      values.push(Number(value));
    }
    expect(values).to.deep.equal(Array.from({ length: 1_100 }, (_, index) => 1_199 - index));
    expect([
      await db.count({ prefix: 'many/' }),
      await db.clear({ prefix: 'many/' }),
      await db.count({ prefix: 'many/' }),
    ]).to.deep.equal([1_200, 1_200, 0]);
    expect(await rejectionOf(db.clear({ prefix: '' }))).to.include({ code: 'bad-request' });
  });

  it('writes a batch only if its checks hold, and leaves the checked key alone', async () => {
    const { position } = await db.set('checked', 'v');
    const write = { incr: 'guarded' };
    const refusal = await rejectionOf(db.batch([write, { check: 'checked', ifAbsent: true }]));
    expect(refusal).to.include({ code: 'precondition-failed' });
    expect(await rejectionOf(db.batch([write, { check: 'checked' }]))).to.include({ code: 'bad-request' });
    await db.batch([{ check: 'checked', ifMatch: position! }, write]);
    expect(await db.entry('checked')).to.deep.equal({ value: 'v', position });
    expect(await db.get('guarded')).to.equal('1');
  });

  it('loses no update of a JSON view, and keeps the deadline', async () => {
    const view = db.json<{ count: number }>('view/');
    await view.set('a', { count: 0 }, { ttl: '1h' });
    await Promise.all(
      Array.from({ length: 10 }, () => view.update('a', (value) => ({ count: value!.count + 1 }))),
    );
    expect((await view.list().next()).value)
      .to.deep.include({ key: 'a', value: { count: 10 } })
      .and.have.property('expires');
  });

  it('skips a node that is down, and finds the primary', async () => {
    db = connect([`http://127.0.0.1:${await freePort()}`, replica.url, primary.url], { fetch: noting });
    await eventually(async () => (await db.set('found', 'v'), sent.includes(`${primary.url}/set/found`)));
    expect(await db.get('found')).to.equal('v');
  });

  it('writes once where answers get lost', async () => {
    const losing: Fetch = async (url, init) => {
      const response = await noting(url, init);
      if (sent.length < 3) throw new TypeError('cut');
      return response;
    };
    expect([await connect(primary.url, { fetch: losing }).incr('once'), sent.length]).to.deep.equal([1n, 3]);
  });

  it('settles at its deadline or its signal, and says whether a write may have happened', async () => {
    db = connect(primary.url, { fetch: silent, timeout: '50ms' });
    expect(await rejectionOf(db.get('key'))).to.include({ code: 'timeout' });
    expect(await rejectionOf(db.set('key', 'v'))).to.be.instanceOf(OutcomeUnknown);
    expect(
      await rejectionOf(db.get('key', { timeout: '1h', signal: AbortSignal.timeout(10) })),
    ).to.have.property('name', 'TimeoutError');
    const refusing: Fetch = () =>
      Promise.reject(new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } }));
    expect(
      await rejectionOf(connect(primary.url, { fetch: refusing, timeout: '50ms' }).set('key', 'v')),
    ).to.include({ code: 'timeout' });
  });

  it('reads nothing older than its position, and says once that it is lost', async () => {
    const { position } = await db.set('own', 'old');
    const reading = db.at(position!.replace(/\d+$/, (lsn) => String(Number(lsn) + 2))).get('own');
    await pause(50);
    await primary.set('own', 'new');
    expect(await reading).to.equal('new');
    const lost = db.at('0.abcd-1');
    expect(await rejectionOf(lost.get('own'))).to.be.instanceOf(PositionLost);
    expect(await lost.get('own')).to.equal('new');
  });

  it('watches each change once where a stream breaks within a batch', async () => {
    await db.get('any');
    const after = db.position;
    const { position } = await db.batch(['a', 'b'].map((name) => ({ set: `cut/${name}`, value: name })));
    const bodies = [`{"position":"${after}"}\n{"key":"cut/a","value":"a"}\n{"key":"cu`];
    const changes = connect(replica.url, {
      fetch: async (url, init) => (bodies.length > 0 ? new Response(bodies.pop()) : fetch(url, init)),
    }).watch({ prefix: 'cut/', after });
    expect((await changes.next()).value).to.deep.equal({ key: 'cut/a', value: 'a' });
    const { value: last } = await changes.next();
    expect(last).to.include({ key: 'cut/b' });
    expect(comparePositions(last!.position!, position!)).to.be.at.least(0);
    await changes.return();
    expect(await rejectionOf(db.watch({ after: '0.abcd-1' }).next())).to.be.instanceOf(PositionLost);
  });

  it('grants a lock to one client at a time, with rising positions', async () => {
    const log: string[] = [];
    await Promise.all(
      Array.from({ length: 4 }, async () => {
        await using lock = await db.lock('turns');
        log.push(lock.position);
        await pause(10);
        log.push(lock.position);
      }),
    );
    expect(log).to.deep.equal(log.toSorted(comparePositions));
    expect(new Set(log).size).to.equal(4);
  });

  it('renews a lock, and aborts its signal before another gets it', async () => {
    let isCut = false;
    const lock = await connect(primary.url, {
      fetch: (url, init) => (isCut ? silent : fetch)(url, init),
    }).lock('renewed', { ttl: '2s' });
    expect(await rejectionOf(db.lock('renewed', { timeout: '2500ms' }))).to.include({ code: 'timeout' });
    expect(await db.get('lock/renewed')).to.equal('held');
    isCut = true;
    await using next = await db.lock('renewed', { timeout: '1m' });
    expect([lock.signal.aborted, next.signal.aborted]).to.deep.equal([true, false]);
  });

  it('reads its token file again when the token is refused', async () => {
    const [known, tokenFile] = [join(cluster.directory, 'known'), join(cluster.directory, 'shown')];
    writeFileSync(known, `client-write ${'n'.repeat(32)}\n`, { mode: 0o600 });
    writeFileSync(tokenFile, 'o'.repeat(32));
    db = connect((await cluster.start('guarded', { 'token-file': known })).url, { tokenFile });
    expect(await rejectionOf(db.get('key'))).to.include({ code: 'token-required' });
    writeFileSync(tokenFile, `\ufeff# of the app\r\nclient-write ${'n'.repeat(32)}\r\n`);
    expect(await db.incr('key')).to.equal(1n);
  });

  describe('of an embedded replica', () => {
    it('writes through the primary, and reads its own copy without a request', async () => {
      await primary.set('before', 'v');
      await using own = await openReplica({
        follow: primary.url,
        dataDir: join(cluster.directory, 'embedded'),
      });
      await own.set('embedded', 'w', { ttl: '1h' });
      expect((await fetch(`${own.url}/get/before?read=step`)).status, 'in step').to.equal(200);
      expect(await own.entry('embedded')).to.deep.equal(await connect(primary.url).entry('embedded'));
      expect(
        await Promise.race([
          own.get('before'),
          new Promise((resolve) => setImmediate(resolve, 'a later turn')),
        ]),
      ).to.equal('v');
      expect(await own.count({ prefix: 'embedded' })).to.equal(1);
    });

    it('says why it gets no data', async () => {
      const opening = openReplica({
        follow: `http://127.0.0.1:${await freePort()}`,
        dataDir: join(cluster.directory, 'alone'),
        timeout: '200ms',
      });
      expect(await rejectionOf(opening)).to.include({ code: 'not-ready' });
    });
  });
});

import { expect } from 'chai';
import { type Client, LimitReached, connect } from '../../lib/client/index.ts';
import { InDoubtWrites } from '../../lib/client/queues/in-doubt-writes.ts';
import { withDeadline } from '../../lib/client/time/deadline.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { type Fetch, problem, silent } from './fake-fetch.ts';

/** Passes a delayed request on to the node, and returns the status of the response. */
type Deliver = () => Promise<number>;

describe('a write that the program has given up', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let db: Client;
  /** Each of these replaces `fetch` for one request. */
  let faults: Fetch[];
  let requestCount: number;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
  });
  beforeEach(() => {
    faults = [];
    db = connect(node.url, {
      fetch: (url, init) => {
        requestCount += 1;
        return (faults.shift() ?? fetch)(url, init);
      },
    });
  });
  after(() => cluster.dispose());

  function delayNext(respond: Fetch): Promise<Deliver> {
    return new Promise((resolve) => {
      faults.push((url, init) => {
        resolve(async () => (await fetch(url, { ...init, signal: null })).status);
        return respond(url, init);
      });
    });
  }

  async function giveUp(write: (options: { signal: AbortSignal }) => Promise<unknown>): Promise<Deliver> {
    const caller = new AbortController();
    const delayed = delayNext(silent);
    const failed = rejectionOf(write({ signal: caller.signal }));
    await delayed;
    caller.abort();
    await failed;
    requestCount = 0;
    return delayed;
  }

  const giveUpSet = (key: string): Promise<Deliver> => giveUp((options) => db.set(key, 'old', options));

  it('does not overtake a later write, whatever its kind', async () => {
    const writes: Parameters<typeof giveUp>[0][] = [
      (options) => db.set('k', '1', options),
      (options) => db.del('k', options),
      (options) => db.incr('k', options),
      (options) => db.touch('k', '1s', options),
      (options) => db.batch([{ del: 'other' }, { del: 'k' }], options),
    ];
    for (const write of writes) {
      const deliver = await giveUp(write);
      await db.at(undefined).set('k', '7');
      expect(await deliver()).to.equal(422);
      expect(await db.get('k')).to.equal('7');
    }
  });

  it('does not overtake a clear, even if one of the given-up keys is invalid', async () => {
    const deliver = await giveUpSet('cleared/k');
    await giveUp((options) => db.batch([{ del: 'cleared/'.repeat(2_000) }], options));
    await db.clear({ prefix: 'cleared/' });
    expect(await deliver()).to.equal(422);
  });

  it('is resolved once for all callers, and stays if it has happened', async () => {
    const deliver = await giveUpSet('k');
    await deliver();
    await Promise.all([db.settle(['k']), db.settle({ prefix: '' })]);
    await db.settle(['k']);
    expect(requestCount).to.equal(1);
    expect(await db.get('k')).to.equal('old');
  });

  it('costs nothing for a key that it only checks', async () => {
    await giveUp((options) => db.batch([{ check: 'checked', ifAbsent: true }, { del: 'k' }], options));
    await db.set('checked', 'v');
    expect(requestCount).to.equal(1);
  });

  it('is resolved after a refusal that the node has not recorded', async () => {
    await db.set('n', '5');
    const delayed = delayNext(async () => problem(504, 'outcome-unknown'));
    expect(await rejectionOf(db.incr('n', { max: 5 }))).to.be.instanceOf(LimitReached);
    await db.set('n', '0');
    expect(await (await delayed)()).to.equal(422);
  });

  it('fails a later write as not sent while it cannot be resolved', async () => {
    const deliver = await giveUpSet('k');
    faults = [silent];
    expect(await rejectionOf(db.set('k', 'new', { timeout: '20ms' }))).to.include({ code: 'timeout' });
    faults = [];
    await db.set('k', 'new');
    expect(await deliver()).to.equal(422);
  });

  it('holds back a later write while its request goes on for other calls', async () => {
    const gate = Promise.withResolvers<void>();
    const sent = delayNext((url, init) => gate.promise.then(() => fetch(url, init)));
    const caller = new AbortController();
    const aborted = rejectionOf(db.set('k', 'old', { signal: caller.signal }));
    const other = db.set('other', 'v', { signal: new AbortController().signal });
    await sent;
    caller.abort();
    await aborted;
    const later = db.batch([{ set: 'k', value: 'new' }]);
    await db.set('unrelated', 'v');
    gate.resolve();
    await Promise.all([other, later]);
    expect(await db.get('k')).to.equal('new');
  });

  it('is remembered across reconfigure', async () => {
    const deliver = await giveUpSet('k');
    db.reconfigure([node.url], {});
    await db.set('k', 'new');
    expect(await deliver()).to.equal(422);
  });

  it('is resolved by a write of any key once too many keys are remembered', async () => {
    const resolved: string[] = [];
    const writes = new InDoubtWrites(async ({ idempotencyKey }) => void resolved.push(idempotencyKey));
    const keys = Array.from({ length: 1_000 }, (_, index) => `k${index}`);
    for (let index = 0; index < 52; index += 1) writes.noteGivenUp(keys, `id${index}`);
    await withDeadline(60_000, undefined, (deadline) => writes.resolve(['other'], undefined, deadline));
    expect(resolved).to.deep.equal(['id0', 'id1']);
  });

  it('does not count as resolved while the replicas lack it (slow)', async () => {
    const replica = await cluster.start('replica', { follow: node.url });
    await eventually(() => db.set('k', 'first', { ack: 1 }).then(Boolean, () => false));
    const deliver = await giveUpSet('k');
    replica.signal('SIGSTOP');
    await deliver();
    const statuses: number[] = [];
    faults.push(async (url, init) => {
      statuses.push((await fetch(`${url}&timeout=20ms`, init)).status);
      replica.signal('SIGCONT');
      return fetch(url, init);
    });
    await db.set('k', 'new', { ack: 1 });
    expect(statuses).to.deep.equal([504]);
  });
});

describe('a client with abortGrace', () => {
  /** Aborts a write while its first attempt is under way. */
  async function abortWrite(
    abortGrace: string,
    respond: Fetch,
  ): Promise<{ outcome: unknown; attempts: number }> {
    const caller = new AbortController();
    let attempts = 0;
    const db = connect('http://127.0.0.1:4455', {
      abortGrace,
      fetch: (url, init) => {
        attempts += 1;
        const response = respond(url, init);
        caller.abort('given up');
        return response;
      },
    });
    const outcome = await db
      .batch([{ del: 'k' }], { signal: caller.signal })
      .catch((error: unknown) => error);
    return { outcome, attempts };
  }

  it('takes an answer that comes after the abort', async () => {
    const { outcome } = await abortWrite('1m', async () =>
      Response.json({ results: [{ outcome: 'absent' }] }),
    );
    expect(outcome).to.have.property('results');
  });

  it('starts no further attempt', async () => {
    const result = await abortWrite('1m', async () => problem(503, 'no-primary'));
    expect(result).to.deep.equal({ outcome: 'given up', attempts: 1 });
  });

  it('cuts a silent attempt off when the grace is over', async () => {
    expect(await abortWrite('5ms', silent)).to.deep.equal({ outcome: 'given up', attempts: 1 });
  });
});

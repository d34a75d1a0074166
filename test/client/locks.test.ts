import { once } from 'node:events';
import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { type Client, connect } from '../../lib/client/index.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';
import { type Fetch, silent } from './fake-fetch.ts';

describe("the client's locks", () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let db: Client;
  let requestCount: number;

  before(async () => {
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair();
  });
  beforeEach(() => {
    requestCount = 0;
    db = connect(primary.url, { fetch: (url, init) => ((requestCount += 1), fetch(url, init)) });
  });
  afterEach(() => restore());
  after(() => cluster.dispose());

  const isFree = async (name: string): Promise<boolean> => (await primary.get(`lock/${name}`)) === undefined;

  /** Returns a `fetch` that delivers every request, but loses the responses that `isLost` selects. */
  function losing(isLost: (url: string) => boolean): Fetch {
    return async (url, init) => {
      if (!isLost(url)) return fetch(url, init);
      const never = silent(url, init);
      await Promise.all([fetch(url, { ...init, signal: null }), never]);
      return never;
    };
  }

  /** Makes the wall clock jump while timers and the monotonic clock stand still, as a suspend does. */
  function suspendFor(ms: number): void {
    const now = Date.now.bind(Date);
    stub(Date, 'now').callsFake(() => now() + ms);
  }

  it('are taken with a timeout of 0s if they are free, and else refused with the reason', async () => {
    await using lock = await db.lock('try', { timeout: '0s', ack: 1 });
    const { expires } = (await db.entry('lock/try'))!;
    const elsewhere = await rejectionOf(connect(replica.url).lock('try', { timeout: '0s' }));
    expect(elsewhere).to.include({ code: 'timeout' });
    expect(elsewhere.message).to.equal(`lock/try was not acquired: it is held until ${expires}`);
    expect((await rejectionOf(db.lock('try', { timeout: '0s' }))).message).to.include('in this program');
    expect(lock.signal.aborted).to.equal(false);
  });

  it('say until when they are held, after a wait', async () => {
    await using _lock = await db.lock('waited');
    const error = await rejectionOf(connect(primary.url).lock('waited', { timeout: '1s' }));
    expect(error.message).to.match(/it is held until \d{4}-/);
  });

  it('are released if the response to the attempt is lost', async () => {
    const fetch = losing((url) => !url.includes('ack=local'));
    const error = await rejectionOf(connect(primary.url, { fetch }).lock('lost', { timeout: '300ms' }));
    expect(error).to.include({ code: 'timeout' });
    await eventually(() => isFree('lost'));
  });

  it('are released if the attempt is aborted', async () => {
    const end = new AbortController();
    const fetch = losing((url) => !url.includes('ack=local'));
    const failing = rejectionOf(connect(primary.url, { fetch }).lock('aborted', { signal: end.signal }));
    await eventually(async () => !(await isFree('aborted')));
    end.abort(new Error('not wanted'));
    expect(await failing).to.equal(end.signal.reason);
    await eventually(() => isFree('aborted'));
  });

  it('stay free if a failed attempt reaches the node late', async () => {
    let deliver: (() => Promise<Response>) | undefined;
    const delaying: Fetch = (url, init) => {
      if (deliver !== undefined) return fetch(url, init);
      deliver = () => fetch(url, { ...init, signal: null });
      return silent(url, init);
    };
    const client = connect(primary.url, { fetch: delaying });
    await rejectionOf(client.lock('late', { timeout: '50ms' }));
    await eventually(async () => client.position !== undefined && (await isFree('late')));
    expect((await deliver!()).headers.get('shiplog-replayed')).to.equal('true');
    expect(await isFree('late')).to.equal(true);
  });

  it('stay with their holder when the failed attempt of another client is undone', async () => {
    await using lock = await db.lock('kept');
    const fetch = losing((url) => !url.includes('ack=local'));
    await rejectionOf(connect(primary.url, { fetch }).lock('kept', { timeout: '100ms' }));
    expect(await db.entry('lock/kept')).to.include({ position: lock.position });
  });

  it('are refused at ack=memory without a request', async () => {
    expect(await rejectionOf(db.lock('memory', { ack: 'memory' }))).to.include({ code: 'bad-request' });
    expect(requestCount).to.equal(0);
  });

  it('go to the callers of one program in order, with two requests each', async () => {
    const order: number[] = [];
    const work = async (index: number): Promise<void> => {
      await using _lock = await db.at(undefined).lock('queue');
      order.push(index);
    };
    const indexes = Array.from({ length: 30 }, (_, index) => index);
    await Promise.all(indexes.map(work));
    expect(order).to.deep.equal(indexes);
    expect(requestCount).to.equal(60);
  });

  it('pass over a caller that has given up', async () => {
    const first = await db.lock('impatient');
    const impatient = rejectionOf(db.lock('impatient', { timeout: '20ms' }));
    const next = db.lock('impatient');
    expect(await impatient).to.include({ code: 'timeout' });
    await Promise.all([first.release(), first.release()]);
    await (await next).release();
    expect(await isFree('impatient')).to.equal(true);
  });

  it('go to a waiting client when another client releases them', async () => {
    const first = await connect(replica.url).lock('handed');
    const next = db.lock('handed');
    await eventually(() => requestCount === 3);
    await first.release();
    await (await next).release();
  });

  it('abort their signal soon after a long suspend, and let the next caller in', async () => {
    const lock = await db.lock('suspended', { ttl: '1h' });
    const aborted = once(lock.signal, 'abort', { signal: AbortSignal.timeout(30_000) });
    suspendFor(2 * 3_600_000);
    await aborted;
    await db.del('lock/suspended');
    await (await db.lock('suspended', { timeout: '0s' })).release();
  });

  it('show an aborted signal right after a long suspend, before any timer has run', async () => {
    const lock = await db.lock('woken', { ttl: '1h' });
    suspendFor(2 * 3_600_000);
    expect(lock.signal.reason).to.include({ code: 'timeout' });
  });

  it('are renewed soon after a short suspend', async () => {
    await using lock = await db.lock('napped', { ttl: '1h' });
    suspendFor(1_800_000);
    await eventually(async () => (await db.entry('lock/napped'))!.position !== lock.position);
    expect(lock.signal.aborted).to.equal(false);
  });

  it('are freed by their release if a renewal was stored but never confirmed', async () => {
    let isLosing = false;
    const lock = await connect(primary.url, { fetch: losing(() => isLosing) }).lock('unsure', { ttl: '1h' });
    isLosing = true;
    suspendFor(1_800_000);
    await eventually(async () => (await db.entry('lock/unsure'))!.position !== lock.position);
    restore();
    suspendFor(2 * 3_600_000);
    expect(lock.signal.aborted).to.equal(true);
    isLosing = false;
    await lock.release();
    await eventually(() => isFree('unsure'));
  });

  it('say that no replica confirms, and are released', async () => {
    await replica.kill();
    await pause(1_500);
    const error = await rejectionOf(db.lock('alone', { ack: 1, timeout: '500ms' }));
    expect(error).to.include({ code: 'timeout' });
    expect(error.message).to.include('no replica confirms');
    await eventually(() => isFree('alone'));
  });
});

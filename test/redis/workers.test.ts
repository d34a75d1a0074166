/** Who waits in an outage. lib/redis/gateway/README.md lists the rules. */
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { problem } from './faulty-link.ts';
import { GatewayRig, WRITES } from './gateway-rig.ts';
import type { Wire } from './wire.ts';
import { describeOnBothPaths } from './write-paths.ts';

const FAILS = 'fails at once';
const LOGIN = 'auth worker any';
const NOTE = ['zadd times 1 tag', 'hset tasks tag task'];
const ACKNOWLEDGEMENT = ['zrem times old', 'hdel tasks old'];

describeOnBothPaths('in an outage', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node, { path, hasNearCache: false });
    await rig.wire.call('rpush', 'jobs', 'a', 'b', 'c', 'd', 'e');
    await rig.wire.call('zadd', 'times', '1', 'old');
    await rig.wire.call('hset', 'tasks', 'old', 'task');
  });
  afterEach(() => rig[Symbol.asyncDispose]());

  const send = (wire: Wire, command: string): Promise<string> => wire.call(...command.split(' '));

  /** Returns a new connection that has run these commands. */
  async function having(...commands: string[]): Promise<Wire> {
    const wire = rig.connect();
    for (const command of commands) await send(wire, command);
    return wire;
  }

  /** A revoked token begins an outage at once. */
  async function beginOutage(): Promise<void> {
    rig.link.answers = () => problem(401, 'unauthorized');
    await rig.wire.call('get', 'probe');
    await rig.wire.call('set', 'probe', '');
    await eventually(async () => {
      // After an earlier outage, the gateway may still be pausing before the probe that detects this one.
      rig.clock.advanceSync(10);
      const { canRead, canWrite } = rig.local.gateway.figures();
      return !canRead && !canWrite;
    });
  }

  /** Sends each command in an outage of this length, and returns the replies. */
  async function repliesTo(calls: readonly [Wire, string][], outageMs = 60_000): Promise<string[]> {
    await beginOutage();
    const replies = Promise.all(calls.map(([wire, command]) => send(wire, command)));
    expect(await rig.clock.stepUntil(rig.wire.call('get', 'setting'))).to.include('no node serves');
    await rig.clock.advance(1_000);
    rig.clock.advanceSync(outageMs);
    rig.link.refuse(undefined);
    return (await rig.clock.stepUntil(replies)).map((reply) =>
      reply.includes('no node serves') ? FAILS : reply,
    );
  }

  it('all commands of a declared worker wait', async () => {
    const commands = ['get setting', 'set state new', 'lpush jobs f', 'watch setting', 'keys j*', 'ping'];
    const calls: [Wire, string][] = [];
    for (const command of commands) calls.push([await having(LOGIN), command]);
    calls.push([await having(`hello 2 ${LOGIN}`, 'multi', 'incr count'), 'exec']);
    calls.push([await having(LOGIN, 'select 1'), 'dbsize']);
    expect(await repliesTo(calls)).to.deep.equal([
      '$-1',
      '+OK',
      ':6',
      '+OK',
      '*1 $4 jobs',
      '+PONG',
      '*1 :1',
      ':0',
    ]);
  });

  it('a connection is no worker after RESET, another login or a mistyped name', async () => {
    const replies = await repliesTo([
      [await having(LOGIN, 'reset'), 'get setting'],
      [await having(LOGIN, 'auth default any'), 'get setting'],
      [await having('auth workers any'), 'get setting'],
    ]);
    expect(replies).to.deep.equal([FAILS, FAILS, FAILS]);
  });

  it("a declared worker's pop makes no other connection wait", async () => {
    await having(LOGIN, 'brpop jobs 1');
    expect(await repliesTo([[await having('multi', ...NOTE), 'exec']])).to.deep.equal([FAILS]);
  });

  it('a rate limiter or a trimmed history is no worker, however long its replies are', async () => {
    const long = 'x'.repeat(500);
    const limiter = ['zremrangebyscore times 0 1', `zadd times 2 ${long}`, 'zrange times 0 -1'];
    const history = [`lpush jobs ${long}`, 'ltrim jobs 0 1', 'lrange jobs 0 -1'];
    const replies = await repliesTo([
      [await having('multi', ...limiter, 'exec'), 'set state new'],
      [await having('multi', ...history, 'exec'), 'set state new'],
    ]);
    expect(replies).to.deep.equal([FAILS, FAILS]);
  });

  it('a script that returns the member which it removes is a pop', async () => {
    const scheduler = await having("eval redis.call('zrem',KEYS[1],'old')return'old' 1 times");
    expect(await repliesTo([[scheduler, 'lpush jobs old']])).to.deep.equal([':6']);
  });

  it('all commands of a connection that has blocked wait', async () => {
    const replies = await repliesTo([
      [await having('brpop jobs 1'), 'get setting'],
      [await having('brpop jobs 1'), 'set state new'],
    ]);
    expect(replies).to.deep.equal(['$-1', '+OK']);
  });

  it('a pop waits, and so do the writes of a connection that has popped, but not its reads', async () => {
    const replies = await repliesTo([
      [await having('rpop jobs'), 'set state new'],
      [await having('rpop jobs'), 'get setting'],
      [await having(), 'lpop jobs'],
    ]);
    expect(replies).to.deep.equal(['+OK', FAILS, '$1 a']);
  });

  it('a pop in a script counts, however it is spelled, and even if it finds nothing', async () => {
    const replies = await repliesTo([
      [await having("eval return(redis.call('l'..'pop',KEYS[1])) 1 none"), 'set state new'],
    ]);
    expect(replies).to.deep.equal(['+OK']);
  });

  it('a connection that has only removed members is no worker', async () => {
    const wire = await having('ltrim jobs 0 1', 'zrem times old', 'hdel tasks old');
    expect(await repliesTo([[wire, 'set state new']])).to.deep.equal([FAILS]);
  });

  it('the reads of a connection wait while it polls', async () => {
    const polls = ['lpop none', 'get paused', 'lpop none'];
    const replies = await repliesTo([
      [await having(...polls), 'get setting'],
      [await having(...polls, ...Array<string>(64).fill('echo page')), 'get setting'],
    ]);
    expect(replies).to.deep.equal(['$-1', FAILS]);
  });

  it('the write of a worker that has left is not repeated', async () => {
    const worker = await having('lpop jobs');
    await beginOutage();
    worker.socket.end('set state old\r\n');
    expect(await rig.clock.stepUntil(worker.closed)).to.match(/^-ERR/);
    rig.link.refuse(undefined);
    await rig.clock.stepUntil(eventually(async () => rig.local.gateway.figures().canWrite));
    await rig.clock.advance(1_000);
    expect(await rig.stored('state')).to.equal(undefined);
  });

  it("transactions on a hash and a sorted set wait in a worker's database, and other writes fail", async () => {
    await having('brpop jobs 1');
    rig.clock.advanceSync(3_000);
    const replies = await repliesTo([
      [await having('multi', ...ACKNOWLEDGEMENT), 'exec'],
      [await having(), 'hset tasks tag task'],
      [await having(), 'zrem times old'],
      [await having(), 'lpush jobs f'],
      [await having(), 'set state new'],
      [await having(), 'hget tasks old'],
      [await having('select 1', 'multi', ...NOTE), 'exec'],
    ]);
    expect(replies).to.deep.equal(['*2 :1 :1', FAILS, FAILS, FAILS, FAILS, FAILS, FAILS]);
  });

  it('they fail once the worker has left', async () => {
    const worker = await having('brpop jobs 1');
    worker.socket.end();
    await worker.closed;
    rig.clock.advanceSync(3_000);
    expect(await repliesTo([[await having('multi', ...NOTE), 'exec']])).to.deep.equal([FAILS]);
  });

  for (const [what, commands, afterMs, status, code] of [
    ['note', NOTE, 0, 503, 'no-primary'],
    ['note', NOTE, 0, 507, 'disk-full'],
    ['acknowledgement', ACKNOWLEDGEMENT, 3_000, 503, 'no-primary'],
    ['acknowledgement', ACKNOWLEDGEMENT, 3_000, 507, 'disk-full'],
  ] as const) {
    it(`the ${what} of a task waits beyond --timeout, through ${code}`, async () => {
      await having('brpop jobs 1');
      rig.clock.advanceSync(afterMs);
      rig.link.answers = (request) => (WRITES.test(request) ? problem(status, code) : undefined);
      const wire = await having('multi', ...commands);
      const countBefore = rig.countRequests(WRITES);
      const reply = wire.call('exec');
      await eventually(async () => rig.countRequests(WRITES) > countBefore);
      rig.clock.advanceSync(20_000);
      expect(await rig.clock.stepUntil(rig.wire.call('set', 'other', 'value'))).to.match(/^-ERR/);
      rig.link.refuse(undefined);
      expect(await rig.clock.stepUntil(reply)).to.equal('*2 :1 :1');
    });
  }

  it('the note of a task is written after its client has left', async () => {
    await having('brpop jobs 1');
    rig.link.refuse(WRITES);
    const countBefore = rig.countRequests(WRITES);
    const wire = await rig.send('multi\r\nzadd index 1 tag\r\nhset noted tag task\r\nexec\r\n');
    await eventually(async () => rig.countRequests(WRITES) > countBefore);
    await rig.halfClose(wire);
    expect(await rig.clock.stepUntil(wire.closed)).to.include('ERR outcome-unknown');
    rig.link.refuse(undefined);
    await rig.clock.stepUntil(eventually(async () => (await rig.stored('noted')) !== undefined));
  });

  it('a PUBLISH waits longer than a worker, and the next command of its connection does not', async () => {
    const wire = await having();
    expect(await repliesTo([[wire, 'publish news text']], 3_600_000)).to.deep.equal([':0']);
    expect(await repliesTo([[wire, 'set state new']])).to.deep.equal([FAILS]);
  });
});

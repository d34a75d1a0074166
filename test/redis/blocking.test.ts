/** The rules of blocked commands. lib/redis/gateway/blocking/README.md lists them. */
import { expect } from 'chai';
import type { GatewayFigures } from '../../lib/redis/gateway/observe/gateway-stats.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { problem } from './faulty-link.ts';
import { GatewayRig, WRITES } from './gateway-rig.ts';
import type { Wire } from './wire.ts';
import { describeOnBothPaths } from './write-paths.ts';

describeOnBothPaths('a blocked command', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;
  /** This is a client of a second gateway. */
  let producer: Wire;
  let second: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node, { path, hasNearCache: false });
    second = await GatewayRig.start(node, { path, hasNearCache: false, prefix: rig.prefix });
    producer = second.wire;
  });
  afterEach(() => Promise.all([rig, second].map((each) => each[Symbol.asyncDispose]())));

  const figures = (): GatewayFigures => rig.local.gateway.figures();

  /** Sends a command on a new connection, and returns once it waits. */
  async function block(command: string): Promise<{ readonly wire: Wire; readonly reply: Promise<string> }> {
    const countBefore = figures().blockedClients;
    const wire = rig.connect();
    const reply = wire.call(...command.split(' '));
    reply.catch(() => {});
    await eventually(async () => figures().blockedClients > countBefore);
    return { wire, reply };
  }

  /** Without a registered waiter on the primary, a command retries only when the gateway's time passes. */
  const served = <Reply>(reply: Promise<Reply>): Promise<Reply> => rig.clock.stepUntil(reply);

  it('is woken by a push, a move or a script on another gateway', async () => {
    await producer.call('rpush', 'source', 'moved');
    const writes = [
      ['lpush', 'jobs', 'pushed'],
      ['lmove', 'source', 'jobs', 'left', 'left'],
      ['eval', "redis.call('lpush', 'jobs', 'scripted')", '0'],
    ];
    const replies = [];
    for (const argv of writes) {
      const { reply } = await block('brpop other jobs 0');
      await producer.call(...argv);
      replies.push((await served(reply)).split(' ').at(-1));
    }
    expect(replies).to.deep.equal(['pushed', 'moved', 'scripted']);
  });

  it('waits for many keys', async () => {
    const keys = Array.from({ length: 250 }, (_, index) => `jobs:${index}`);
    const { reply } = await block(`blpop ${keys.join(' ')} 0`);
    await producer.call('lpush', 'jobs:249', 'a');
    expect(await served(reply)).to.equal('*2 $8 jobs:249 $1 a');
  });

  it('is served in the order of arrival, also by one push of many elements', async () => {
    const waiting = [];
    for (let count = 0; count < 12; count += 1) waiting.push(await block('blpop jobs 0'));
    const elements = waiting.map((_, index) => `job${index}`);
    await producer.call('rpush', 'jobs', ...elements);
    const replies = await served(Promise.all(waiting.map(({ reply }) => reply)));
    expect(replies.map((reply) => reply.split(' ').at(-1))).to.deep.equal(elements);
  });

  it('waits beyond --timeout', async () => {
    const { reply } = await block('brpop jobs 0');
    rig.clock.advanceSync(60_000);
    await producer.call('lpush', 'jobs', 'a');
    expect(await served(reply)).to.equal('*2 $4 jobs $1 a');
  });

  it('first sends the earlier replies of its pipeline, and then runs the later commands', async () => {
    const wire = await rig.send('echo early\r\nbzpopmin jobs 100\r\nincr later\r\n');
    await eventually(async () => wire.socket.bytesRead > 0 && figures().blockedClients === 1);
    rig.clock.advanceSync(100_300);
    await eventually(async () => (await rig.stored('later')) === '1');
    wire.socket.end();
    expect(await wire.closed).to.equal('$5\r\nearly\r\n*-1\r\n:1\r\n');
  });

  it('gives a new entry of a stream to all its readers', async () => {
    await producer.call('xadd', 'jobs', '1-1', 'old', 'entry');
    const readers = [
      await block('xread block 0 streams jobs $'),
      await block('xread block 0 streams jobs 1-1'),
    ];
    await eventually(async () => rig.countRequests(/jobs/) > 0);
    await rig.wire.call('xlen', 'jobs');
    await producer.call('xadd', 'jobs', '2-1', 'f', 'v');
    const entry = '*1 *2 $4 jobs *1 *2 $3 2-1 *2 $1 f $1 v';
    expect(await served(Promise.all(readers.map(({ reply }) => reply)))).to.deep.equal([entry, entry]);
  });

  it('answers nil in an outage, and is served after it', async () => {
    await producer.call('lpush', 'jobs', 'a');
    rig.link.refuse(/./);
    const [impatient, patient] = [await block('brpop jobs 2'), await block('brpop jobs 0')];
    rig.clock.advanceSync(3_000);
    expect(await impatient.reply).to.equal('*-1');
    rig.link.refuse(undefined);
    expect(await rig.clock.stepUntil(patient.reply)).to.equal('*2 $4 jobs $1 a');
  });

  for (const [status, code] of [
    [507, 'disk-full'],
    [409, 'quota-exceeded'],
  ] as const) {
    it(`goes on waiting while its pop is refused with ${code}`, async () => {
      await producer.call('lpush', 'jobs', 'a', 'b');
      rig.link.answers = (request) => (WRITES.test(request) ? problem(status, code) : undefined);
      const [impatient, patient] = [await block('brpop jobs 2'), await block('brpop jobs 0')];
      await eventually(async () => rig.countRequests(WRITES) > 0);
      expect(await rig.clock.stepUntil(impatient.reply)).to.equal('*-1');
      expect(rig.local.log.join()).to.include(`its pop has failed with the error ${code}`);
      rig.link.refuse(undefined);
      expect(await rig.clock.stepUntil(patient.reply)).to.equal('*2 $4 jobs $1 a');
    });
  }

  it('takes nothing once its client has closed its side', async () => {
    const wire = await rig.send('brpop jobs 0\r\n');
    await eventually(async () => rig.countRequests(/jobs/) > 0);
    wire.socket.end();
    expect(await wire.closed).to.equal('*-1\r\n');
    await producer.call('lpush', 'jobs', 'a');
    expect(await rig.wire.call('rpop', 'jobs')).to.equal('$1 a');
  });

  for (const [command, fill, read] of [
    ['brpop jobs 2', 'rpush jobs a b c', 'lrange jobs 0 -1'],
    ['blmove jobs other left right 2', 'rpush jobs a b c', 'lrange jobs 0 -1'],
    ['bzpopmin other jobs 2', 'zadd jobs 1.5 a 2 b', 'zrange jobs 0 -1 withscores'],
  ] as const) {
    for (const ending of ['has left', 'has had its nil']) {
      it(`undoes ${command} if its client ${ending} while the pop was under way`, async () => {
        await producer.call(...fill.split(' '));
        const before = await producer.call(...read.split(' '));
        rig.link.holds = WRITES;
        const { wire } = await block(command);
        await rig.link.untilHolding();
        if (ending === 'has left') wire.socket.destroy();
        else rig.clock.advanceSync(40_000);
        await eventually(async () => figures().blockedClients === 0);
        await rig.link.deliver();
        await eventually(async () => figures().returnedElements === 1);
        expect(await producer.call(...read.split(' '))).to.equal(before);
        expect(await producer.call('exists', 'other')).to.equal(':0');
      });
    }
  }

  it('puts the elements of several clients that have left back in their order', async () => {
    await producer.call('rpush', 'jobs', 'a', 'b', 'c', 'd');
    rig.link.holds = WRITES;
    const blocked = [await block('blpop jobs 0'), await block('blpop jobs 0'), await block('blpop jobs 0')];
    await rig.link.untilHolding();
    // Without registered waiters, a wait queue makes one non-blocking attempt, and twice as many after a
    // success.
    if (path === 'optimistic') await rig.link.deliver(WRITES);
    else await rig.link.deliver(/"number":1/);
    await rig.link.untilHolding();
    for (const { wire } of blocked) wire.socket.destroy();
    await eventually(async () => figures().blockedClients === 0);
    await rig.link.deliver();
    const left = path === 'optimistic' ? ['b', 'c', 'd'] : ['a', 'b', 'c', 'd'];
    await eventually(async () => figures().returnedElements === left.length - 1);
    expect((await producer.call('lrange', 'jobs', '0', '-1')).match(/[a-d]/g)).to.deep.equal(left);
  });

  it('is served from its second key while an older command takes from another', async () => {
    const { reply: first } = await block('brpop other jobs 0');
    const { reply: next } = await block('brpop jobs 0');
    await producer.call('eval', "redis.call('rpush', 'jobs', 'a') redis.call('rpush', 'other', 'b')", '0');
    const replies = await served(Promise.all([first, next]));
    expect(replies).to.deep.equal(['*2 $5 other $1 b', '*2 $4 jobs $1 a']);
  });

  it('loses its connection at a stop, which waits for the element on its way back', async () => {
    await producer.call('rpush', 'jobs', 'a');
    const wire = await rig.sendAndHold('brpop jobs 0\r\n');
    rig.wire.socket.destroy();
    const closing = rig.local.gateway.close();
    expect(await wire.closed).to.equal('');
    await rig.link.deliver();
    await closing;
    expect([figures().returnedElements, await producer.call('llen', 'jobs')]).to.deep.equal([1, ':1']);
  });

  it('is refused at once beyond the limit of keys', async () => {
    const keys = Array.from({ length: 10_001 }, (_, index) => String(index));
    expect(await rig.wire.call('blpop', ...keys, '0')).to.include('at most 10000 keys');
  });

  it('gets each job to one of 30 workers on two gateways, and fails no push', async () => {
    const taken: string[] = [];
    const work = async (wire: Wire): Promise<void> => {
      for (;;) {
        const job = (await wire.call('brpop', 'jobs', '0')).split(' ').at(-1)!;
        if (job === 'stop') return;
        taken.push(job);
      }
    };
    const workers = Array.from({ length: 30 }, (_, index) =>
      work((index % 2 === 0 ? rig : second).connect()),
    );
    const produce = async (wire: Wire, name: string): Promise<void> => {
      for (let count = 0; count < 40; count += 1) {
        expect(await wire.call('lpush', 'jobs', name + count)).to.match(/^:/);
      }
    };
    const run = async (): Promise<void> => {
      await Promise.all([produce(rig.wire, 'a'), produce(producer, 'b')]);
      await producer.call('lpush', 'jobs', ...workers.map(() => 'stop'));
      await Promise.all(workers);
    };
    // A conflict without a key reservation pauses for some milliseconds.
    const ticks = setInterval(() => [rig, second].forEach(({ clock }) => clock.advanceSync(1)), 1);
    await run().finally(() => clearInterval(ticks));
    expect([taken.length, new Set(taken).size]).to.deep.equal([80, 80]);
  });
});

/**
 * The rules by which the primary keeps the wait queue of blocked commands. lib/redis/gateway/blocking/README.md lists
 * them.
 */
import { randomUUID } from 'node:crypto';
import { expect } from 'chai';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import type { WaitQueueAnswer, WaitQueuePoll } from '../../lib/redis/protocol/wait-queue-document.ts';
import { documentOf } from './primary/commands/redis-request.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { problem } from './faulty-link.ts';
import { GatewayRig, type RigOptions } from './gateway-rig.ts';
import { startLocalGateway } from './local-gateway.ts';
import { Wire } from './wire.ts';

const POLLS = /^POST \/redis .*"line":/;
const WITHDRAWALS = /"withdrawals":\["/;

describe('the wait queue of blocked commands', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rigs: GatewayRig[];
  let rig: GatewayRig;
  /** This is a client of a second gateway. */
  let sender: Wire;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rigs = [];
    rig = await addGateway();
    sender = (await addGateway()).wire;
  });
  afterEach(async () => {
    await Promise.all(rigs.map((each) => each[Symbol.asyncDispose]()));
    await untilRegistrations(0);
  });

  /** The ages of registered waiters come from several gateways, so by default these run on the real clock. */
  async function addGateway({
    hasFakeClock = false,
    ...options
  }: RigOptions & { hasFakeClock?: boolean } = {}): Promise<GatewayRig> {
    const own = {
      ...(!hasFakeClock && { environment: createRealEnvironment() }),
      hasNearCache: false,
      ...options,
    };
    rigs.push(await GatewayRig.start(node, rigs.length === 0 ? own : { ...own, prefix: rigs[0]!.prefix }));
    return rigs.at(-1)!;
  }

  async function countRegistrations(at = node): Promise<number> {
    const text = await (await fetch(`${at.url}/metrics`)).text();
    return Number(/^shiplog_redis_places (\d+)/m.exec(text)![1]);
  }

  function untilRegistrations(count: number, at = node): Promise<void> {
    return eventually(async () => (await countRegistrations(at)) === count);
  }

  /** Sends a command on a new connection, and returns once it is registered on the primary. */
  async function block(command: string, at = rig): Promise<{ wire: Wire; reply: Promise<string> }> {
    const countBefore = await countRegistrations();
    const wire = at.connect();
    const reply = wire.call(...command.split(' '));
    reply.catch(() => {});
    await untilRegistrations(countBefore + 1);
    return { wire, reply };
  }

  const elementIn = (reply: string): string => reply.split(' ').at(-1)!;
  const inOneLine = (reply: string): string => reply.replaceAll('\r\n', ' ').trim();
  const nextReply = async (wire: Wire): Promise<string> => inOneLine((await wire.take(1))[0]!);
  const pipeline = async (...lines: readonly string[]): Promise<string[]> =>
    (await sender.pipeline(lines.map((line) => line.split(' ')))).map(inOneLine);

  describe('an evaluation batch serves the registered waiters of the keys that it fills', () => {
    for (const [command, push, reply] of [
      ['blpop jobs 0', 'rpush jobs a', '*2 $4 jobs $1 a'],
      ['bzpopmin other jobs 0', 'zadd jobs 1 a', '*3 $4 jobs $1 a $1 1'],
      ['xread block 0 streams jobs $', 'xadd jobs 1-1 f v', '*1 *2 $4 jobs *1 *2 $3 1-1 *2 $1 f $1 v'],
    ] as const) {
      it(`serves ${command} between two commands of a pipeline`, async () => {
        const blocked = await block(command);
        await pipeline(push, 'del jobs');
        expect(await blocked.reply).to.equal(reply);
      });
    }

    it('serves nobody within MULTI or a script, but directly after them', async () => {
      const { reply } = await block('blpop jobs 0');
      await pipeline('multi', 'rpush jobs a', 'del jobs', 'exec');
      const script = "redis.call('rpush', KEYS[1], 'b', 'c') return redis.call('lpop', KEYS[1])";
      const replies = await sender.pipeline([
        ['eval', script, '1', 'jobs'],
        ['llen', 'jobs'],
      ]);
      expect([...replies.map(inOneLine), await reply]).to.deep.equal(['$1 b', ':0', '*2 $4 jobs $1 c']);
    });

    it('serves the oldest first, whichever gateway it uses', async () => {
      const gateways = [rig, await addGateway(), await addGateway()];
      const order = [0, 1, 1, 2, 0, 2, 1, 0];
      const replies = [];
      for (const index of order) replies.push((await block('blpop jobs 0', gateways[index])).reply);
      await sender.call('rpush', 'jobs', 'a', 'b', 'c', 'd', 'e');
      for (const element of 'fgh') await sender.call('rpush', 'jobs', element);
      expect((await Promise.all(replies)).map(elementIn).join('')).to.equal('abcdefgh');
    });

    it('goes on with the keys that its moves fill', async () => {
      const last = await block('blpop third 0');
      await block('brpoplpush second third 0');
      await block('blmove jobs second left left 0');
      expect(await pipeline('rpush jobs a', 'exists jobs second third')).to.deep.equal([':1', ':0']);
      expect(await last.reply).to.equal('*2 $5 third $1 a');
    });

    it('logs only the delete of a list whose job goes straight to a worker', async () => {
      const { reply } = await block('blpop jobs 0');
      const lsnBefore = await node.visibleLsn();
      await sender.call('rpush', 'jobs', 'a');
      await reply;
      expect((await node.visibleLsn()) - lsnBefore, 'the delete, and the records of push and pop').to.equal(
        3,
      );
    });

    it('leaves a registered waiter blocked while its key has another type, and refuses a new waiter', async () => {
      const { reply } = await block('blpop jobs 0');
      await sender.call('set', 'jobs', 'text');
      expect(await rig.wire.call('blpop', 'jobs', '0')).to.match(/^-WRONGTYPE/);
      await pipeline('del jobs', 'rpush jobs a');
      expect(await reply).to.equal('*2 $4 jobs $1 a');
    });

    it('lets the oldest gateway take an element that is too large for an idempotency record', async () => {
      const [first, second] = [await block('blpop jobs 0'), await block('blpop jobs 0', await addGateway())];
      await sender.call('rpush', 'jobs', 'x'.repeat(200_000));
      expect(elementIn(await first.reply)).to.have.length(200_000);
      await sender.call('rpush', 'jobs', 'small');
      expect(elementIn(await second.reply)).to.equal('small');
    });
  });

  it('serves a waiter that may not share the evaluation batch before a later pop, and before younger waiters', async () => {
    const foreign = await block('blpop jobs 0', await addGateway({ leafBytes: 8_192 }));
    const younger = await block('blpop jobs 0');
    await sender.call('rpush', 'jobs', 'a', 'b', 'c');
    expect(await sender.call('lpop', 'jobs')).to.equal('$1 c');
    expect([await foreign.reply, await younger.reply].map(elementIn)).to.deep.equal(['a', 'b']);
  });

  describe('any other commit starts an evaluation batch', () => {
    it('serves a list that is written over HTTP', async () => {
      await sender.call('rpush', 'model', 'a');
      const { reply } = await block('blpop jobs 0');
      await node.set(`${rig.prefix}0/jobs`, (await rig.stored('model'))!);
      expect(await reply).to.equal('*2 $4 jobs $1 a');
    });

    it("serves another gateway's optimistic run, and a key that a script has not declared", async () => {
      const replies = [(await block('blpop jobs 0')).reply, (await block('blpop jobs 0')).reply];
      await (await addGateway({ path: 'optimistic' })).wire.call('rpush', 'jobs', 'a');
      await replies[0];
      await sender.call('eval', "redis.call('rpush', 'jobs', 'b')", '0');
      expect((await Promise.all(replies)).map(elementIn)).to.deep.equal(['a', 'b']);
    });

    it('begins with a non-blocking attempt, however short the timeout is', async () => {
      await sender.call('rpush', 'jobs', 'a');
      expect(await rig.wire.call('blpop', 'jobs', '0.001')).to.equal('*2 $4 jobs $1 a');
    });

    it("moves a registration to the cluster of a reload, and leaves the old one's jobs alone (slow)", async () => {
      const other = await TestCluster.create();
      try {
        const moved = await other.start('moved');
        const { reply } = await block('blpop jobs 0');
        rig.local.gateway.reconfigure({ urls: [moved.url] });
        await untilRegistrations(1, moved);
        expect(await countRegistrations()).to.equal(0);
        await rig.wire.call('rpush', 'jobs', 'a');
        expect(await reply).to.equal('*2 $4 jobs $1 a');
      } finally {
        await other.dispose();
      }
    });
  });

  describe('a wait has one outcome', () => {
    it('gets its element from the idempotency record if the answer is lost, and takes no second one', async () => {
      const { reply } = await block('blpop jobs 0');
      rig.link.losesAnswer = /"results"/;
      await sender.call('rpush', 'jobs', 'a', 'b');
      expect([await reply, rig.link.losesAnswer]).to.deep.equal(['*2 $4 jobs $1 a', undefined]);
      expect(await sender.call('lrange', 'jobs', '0', '-1')).to.equal('*1 $1 b');
    });

    it('withdraws its registration before it answers nil, and writes nothing', async () => {
      const lsnBefore = await node.visibleLsn();
      expect(await rig.wire.call('blpop', 'jobs', '0.05')).to.equal('*-1');
      expect([await countRegistrations(), await node.visibleLsn()]).to.deep.equal([0, lsnBefore]);
    });

    it('gets an element that arrives while its withdrawal is on the way', async () => {
      const timed = await addGateway({ hasFakeClock: true });
      const { reply } = await block('blpop jobs 5', timed);
      timed.link.holds = WITHDRAWALS;
      timed.clock.advanceSync(5_100);
      await timed.link.untilHolding();
      await sender.call('rpush', 'jobs', 'a');
      await timed.link.deliver();
      expect(await reply).to.equal('*2 $4 jobs $1 a');
    });

    it('takes nothing for a poll that arrives after the wait has ended', async () => {
      rig.link.holds = /"places":\[\{/;
      const reply = rig.connect().call('blpop', 'jobs', '0.1');
      await rig.link.untilHolding();
      rig.link.cut();
      expect(await reply).to.equal('*-1');
      await sender.call('rpush', 'jobs', 'a');
      await rig.link.deliver();
      expect(await sender.call('llen', 'jobs')).to.equal(':1');
    });

    it('keeps its registration through a replica that forwards, and through a switchover (slow)', async () => {
      const pair = await TestCluster.create();
      try {
        const [primary, replica] = await pair.startPair();
        await using local = await startLocalGateway([replica]);
        const [worker, client] = [new Wire(local.port), new Wire(local.port)];
        const reply = worker.call('blpop', 'jobs', '0');
        await untilRegistrations(1, primary);
        await replica.promote();
        await Promise.all([untilRegistrations(1, replica), untilRegistrations(0, primary)]);
        await client.call('rpush', 'jobs', 'a');
        expect(await reply).to.equal('*2 $4 jobs $1 a');
        for (const { socket } of [worker, client]) socket.destroy();
      } finally {
        await pair.dispose();
      }
    });
  });

  describe('an element whose client has disconnected keeps its position', () => {
    /**
     * Lets the primary serve a registered waiter whose answer stays in the link until its client has
     * disconnected.
     */
    async function strandElement(): Promise<void> {
      const { wire } = await block('blpop jobs 0');
      rig.link.holdsAnswers = /"results"/;
      await sender.call('rpush', 'jobs', 'a', 'b');
      await rig.link.untilHolding();
      rig.link.holdsAnswers = undefined;
      wire.socket.destroy();
      await eventually(async () => rig.local.gateway.figures().blockedClients === 0);
    }

    for (const [command, reply, returnedCount] of [
      ['blpop jobs 7', '*2 $4 jobs $1 a', 0],
      ['blpop other jobs 0', '*2 $4 jobs $1 a', 1],
      ['lpop jobs', '$1 a', 1],
    ] as const) {
      it(`gives it to a later ${command}`, async () => {
        await strandElement();
        const wire = await rig.send(`${command}\r\n`);
        await rig.wire.call('rpush', 'unrelated', 'x');
        await rig.link.deliver();
        expect(await nextReply(wire)).to.equal(reply);
        expect(rig.local.gateway.figures().returnedElements).to.equal(returnedCount);
      });
    }
  });

  it('registers no waiter while a write that its client has abandoned may still change the key', async () => {
    const timed = await addGateway({ hasFakeClock: true });
    await sender.call('rpush', 'jobs', 'old');
    await timed.halfClose(
      await timed.sendAndHold('lpush first x\r\nselect 0\r\nlpush jobs new\r\n', /first/),
    );
    const worker = await timed.send('blpop jobs 0\r\n');
    // A registration for the first pop would reach the primary no later than this one.
    await sender.call('rpush', 'unrelated', 'x');
    await timed.wire.call('blpop', 'unrelated', '0');
    await timed.link.deliver();
    expect(elementIn(await nextReply(worker))).to.equal('new');
  });

  describe('a registration ends with its gateway', () => {
    it('ends at once when the connection of its poll closes', async () => {
      await block('blpop jobs 0');
      const requestCount = rig.countRequests(POLLS);
      await eventually(async () => rig.countRequests(POLLS) > requestCount);
      await sender.call('rpush', 'unrelated', 'x');
      rig.link.refuse(POLLS);
      rig.link.breakConnections();
      await sender.call('rpush', 'unrelated', 'y');
      expect(await pipeline('rpush jobs a', 'llen jobs')).to.deep.equal([':1', ':1']);
    });

    it('ends when the connection of its poll to a forwarding replica closes (slow)', async () => {
      const pair = await TestCluster.create();
      try {
        const [primary, replica] = await pair.startPair();
        const poll = async (
          line: Partial<WaitQueuePoll>,
          signal: AbortSignal | null = null,
        ): Promise<string> => {
          const whole = { session: '', number: 0, places: [], withdrawals: [], ...line };
          const body = JSON.stringify({ ...documentOf([]), transactions: [], line: whole });
          const headers = { 'content-type': 'application/json', 'idempotency-key': randomUUID() };
          const response = await fetch(`${replica.url}/redis`, { method: 'POST', headers, body, signal });
          return ((await response.json()) as { answer: WaitQueueAnswer }).answer.session;
        };
        const request = JSON.stringify(documentOf(['blpop jobs 0']));
        // On a busy machine, the primary may answer a poll before its connection closes.
        await eventually(async () => {
          await untilRegistrations(0, primary);
          const session = await poll({});
          const connection = new AbortController();
          const places = [{ id: randomUUID(), request, waitedMs: 0, isRepeated: false }];
          poll({ session, number: 1, places }, connection.signal).catch(() => {});
          await untilRegistrations(1, primary);
          connection.abort();
          return (await poll({ session, number: 2 })) !== session;
        });
      } finally {
        await pair.dispose();
      }
    });

    it('ends after a silence of two seconds, and begins again with a non-blocking attempt (slow)', async () => {
      const { reply } = await block('blpop jobs 0');
      rig.link.holds = POLLS;
      await untilRegistrations(0);
      expect(await pipeline('rpush jobs a', 'llen jobs')).to.deep.equal([':1', ':1']);
      await rig.link.deliver();
      expect(await reply).to.equal('*2 $4 jobs $1 a');
    });

    it('makes non-blocking attempts once a proxy has stopped passing its polls (slow)', async () => {
      const { reply } = await block('blpop jobs 0');
      rig.link.answers = (request) => (POLLS.test(request) ? problem(403, 'scope-required') : undefined);
      await untilRegistrations(0);
      await sender.call('rpush', 'jobs', 'a');
      expect(await reply).to.equal('*2 $4 jobs $1 a');
      expect(rig.local.log.join()).to.include('have lost their registrations');
      expect(rig.local.gateway.figures().lostElements).to.equal(1);
    });
  });

  describe('idle workers stay cheap', () => {
    async function blockMany(at: GatewayRig, count: number, command: string): Promise<Wire[]> {
      const wires = [];
      for (let index = 0; index < count; index += 1) wires.push(await at.send(`${command}\r\n`));
      return wires;
    }

    it('keeps 16 registrations for any number of equal commands, and serves them all in their order', async () => {
      const wires = await blockMany(rig, 50, 'blpop jobs 0');
      await untilRegistrations(16);
      const elements = wires.map((_, index) => `job${index}`);
      await sender.call('rpush', 'jobs', ...elements);
      const replies = await Promise.all(wires.map(nextReply));
      expect(replies.map(elementIn)).to.deep.equal(elements);
    });

    it('ends many short timeouts with one withdrawal, and long ones with none', async () => {
      const timed = await addGateway({ hasFakeClock: true });
      await blockMany(timed, 16, 'blpop jobs 0');
      const wires = await blockMany(timed, 30, 'blpop jobs 0.5');
      const patient = await blockMany(timed, 30, 'blpop jobs 2');
      await untilRegistrations(16);
      timed.clock.advanceSync(600);
      for (const wire of wires) expect(await nextReply(wire)).to.equal('*-1');
      timed.clock.advanceSync(1_500);
      for (const wire of patient) expect(await nextReply(wire)).to.equal('*-1');
      const withdrawals = timed.link.requests.filter((request) => WITHDRAWALS.test(request));
      expect(withdrawals.join().match(/"withdrawals":\[[^\]]*\]/g)).to.match(/^"withdrawals":\["[^"]*"\]$/);
    });

    it('presents more registrations than one poll takes', async () => {
      const wires = [];
      for (let index = 0; index < 300; index += 1) wires.push(rig.connect());
      const replies = wires.map((wire, index) => wire.call('blpop', `jobs:${index}`, '0').catch(() => ''));
      await untilRegistrations(300);
      rig.link.breakConnections();
      await sender.call('rpush', 'jobs:299', 'a');
      expect(await replies[299]).to.equal('*2 $8 jobs:299 $1 a');
    });
  });

  it('makes one non-blocking attempt for all equal commands where the primary keeps no wait queue', async () => {
    const timed = await addGateway({ hasFakeClock: true, path: 'optimistic' });
    const countAttempts = (): number => timed.countRequests(/jobs/);
    const wires = [await timed.send('blpop jobs 0\r\n'), await timed.send('blpop jobs 9\r\n')];
    await eventually(async () => countAttempts() === 1);
    await timed.wire.call('get', 'unrelated');
    timed.clock.advanceSync(200);
    await eventually(async () => countAttempts() > 1);
    await timed.wire.call('get', 'unrelated');
    expect(countAttempts()).to.equal(2);
    await sender.call('rpush', 'jobs', 'a', 'b');
    timed.clock.advanceSync(200);
    const replies = await Promise.all(wires.map(nextReply));
    expect(replies.map(elementIn)).to.deep.equal(['a', 'b']);
  });
});

/** The key reservations of optimistic runs, as two gateways on one node show them. */
import { expect } from 'chai';
import { connect } from '../../lib/client/index.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { problem } from './faulty-link.ts';
import { GatewayRig, READS, WRITES } from './gateway-rig.ts';
import type { Wire } from './wire.ts';

const LIMITER = "local n = redis.call('INCR', KEYS[1]) redis.call('PEXPIRE', KEYS[1], 60000) return n";

describe('a shared key', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;
  let other: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node, { path: 'optimistic', hasNearCache: false });
    other = await GatewayRig.start(node, { path: 'optimistic', hasNearCache: false, prefix: rig.prefix });
  });
  afterEach(() => Promise.all([rig[Symbol.asyncDispose](), other[Symbol.asyncDispose]()]));

  /** Returns the reply, and the numbers of reads and writes that it took. */
  async function costOf(...argv: readonly string[]): Promise<readonly [string, number, number]> {
    rig.link.requests.length = 0;
    const reply = await rig.wire.call(...argv);
    const reads = rig.link.requests.filter((request) => READS.test(request) && !request.includes('facts'));
    return [reply, reads.length, rig.countRequests(WRITES)];
  }

  /** Runs a command whose first batch loses against the other gateway's `rival`. Returns what `costOf` does. */
  async function costOfLosing(argv: readonly string[], rival: readonly string[]): ReturnType<typeof costOf> {
    rig.link.holds = WRITES;
    const cost = costOf(...argv);
    await rig.link.untilHolding();
    await other.wire.call(...rival);
    await rig.link.deliver();
    return rig.clock.stepUntil(cost, 1);
  }

  /** Sends a command that has read the count 1, and holds its batch. The other gateway then makes the count 2. */
  async function sendLoser(command: string): Promise<Wire> {
    await rig.wire.call('hincrby', 'h', 'n', '1');
    rig.link.requests.length = 0;
    const loser = await rig.sendAndHold(command);
    await other.wire.call('hincrby', 'h', 'n', '1');
    return loser;
  }

  it('takes one read and one write if no other gateway writes it', async () => {
    await rig.wire.call('set', 'n', '5');
    expect(await costOf('eval', LIMITER, '1', 'n')).to.deep.equal([':6', 1, 1]);
  });

  it('is read again and written in the key reservation that a lost race brings', async () => {
    await rig.wire.call('hincrby', 'h', 'n', '1');
    const cost = await costOfLosing(['hincrby', 'h', 'n', '1'], ['hincrby', 'h', 'n', '10']);
    expect(cost).to.deep.equal([':12', 2, 2]);
  });

  const RENEWALS: Readonly<Record<string, readonly (readonly string[])[]>> = {
    MULTI: [['multi'], ['hset', 'session', 'page', 'shop'], ['expire', 'cart', '3600'], ['exec']],
    'a pipeline': [
      ['hset', 'session', 'page', 'shop'],
      ['expire', 'cart', '3600'],
    ],
    'a script': [['eval', "return redis.call('EXPIRE', KEYS[1], 3600)", '1', 'cart']],
  };
  for (const [name, commands] of Object.entries(RENEWALS)) {
    it(`keeps another gateway's write after a renewal in ${name}`, async () => {
      await rig.wire.call('hset', 'session', 'page', 'home');
      await rig.wire.call('hset', 'cart', 'apples', '1');
      await other.wire.call('hset', 'cart', 'bread', '1');
      await rig.wire.pipeline(commands);
      await rig.wire.call('hset', 'cart', 'cheese', '1');
      expect(await other.wire.call('hlen', 'cart')).to.equal(':3');
    });
  }

  it('gives a key reservation back if the command no longer writes', async () => {
    const [reply] = await costOfLosing(['set', 'k', 'mine', 'nx'], ['set', 'k', 'theirs']);
    expect([reply, await rig.stored('k')]).to.deep.equal(['$-1', 'theirs']);
    await eventually(async () => rig.link.requests.at(-1)!.includes('"check"'));
  });

  it('lets the commands that have waited join the key reservation', async () => {
    const wires = [await sendLoser('hincrby h n 1\r\n'), await rig.send('hincrby h n 1\r\n')];
    await rig.link.deliver();
    const replies = await Promise.all(wires.map((wire) => wire.call('hget', 'h', 'n')));
    expect([replies, rig.countRequests(WRITES)]).to.deep.equal([[':3', ':4'], 2]);
  });

  it('serves a command that has waited behind one whose client has left', async () => {
    const leaving = await sendLoser('hincrby h n 100\r\n');
    const staying = await rig.send('hincrby h n 1\r\n');
    await rig.giveUp(leaving);
    await rig.link.deliver();
    expect(await staying.call('hget', 'h', 'n')).to.equal(':3');
  });

  it('gives a key reservation back if its client has disconnected', async () => {
    await rig.giveUp(await sendLoser('hincrby h n 100\r\n'));
    await rig.link.deliver();
    await eventually(async () => rig.link.requests.at(-1)!.includes('"check"'));
    expect(await other.wire.call('hincrby', 'h', 'n', '1')).to.equal(':3');
  });

  it('lets no other command come between the key reservation of a script with undeclared keys and its batch', async () => {
    const script = "return redis.call('INCRBY', 'n', 100)";
    await rig.wire.call('eval', script, '0');
    rig.link.requests.length = 0;
    const holder = await rig.sendAndHold(`eval "${script}" 0\r\n`);
    await other.wire.call('set', 'n', '1');
    const waiter = await rig.send('incrbyfloat n 10\r\n');
    await rig.wire.call('get', 'another');
    await rig.link.deliver();
    expect([await holder.call('ping'), await waiter.call('ping')]).to.deep.equal([':101', '$3 111']);
    expect(rig.link.requests.filter((request) => WRITES.test(request))[1]).to.include('"101"');
  });

  it('reads again if a node grants no key reservation', async () => {
    await rig.wire.call('hset', 'h', 'a', '1');
    rig.link.answers = (request) => {
      if (!WRITES.test(request)) return undefined;
      rig.link.answers = () => undefined;
      return problem(412, 'precondition-failed');
    };
    expect(await rig.clock.stepUntil(costOf('hset', 'h', 'b', '2'), 1)).to.deep.equal([':1', 2, 2]);
  });

  it('lets the updates of several programs call their functions only about twice each', async () => {
    const callCounts = await Promise.all(
      Array.from({ length: 8 }, async () => {
        let callCount = 0;
        const increment = (value: string | undefined): string =>
          String(Number(value ?? 0) + Math.sign((callCount += 1)));
        await connect(node.url).update(`${rig.prefix}0/count`, increment);
        return callCount;
      }),
    );
    expect(await rig.stored('count')).to.equal('8');
    expect(callCounts.reduce((sum, count) => sum + count)).to.be.at.most(2 * 8 + 2);
  });
});

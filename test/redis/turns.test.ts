/** Guesses and turns, as two gateways on one node show them. */
import { expect } from 'chai';
import { connect } from '../../lib/client/index.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { problem } from './faulty-link.ts';
import { GatewayRig, READS, WRITES } from './gateway-rig.ts';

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
    rig = await GatewayRig.start(node, { hasNearCache: false });
    other = await GatewayRig.start(node, { hasNearCache: false, prefix: rig.prefix });
  });
  afterEach(() => Promise.all([rig[Symbol.asyncDispose](), other[Symbol.asyncDispose]()]));

  /** Returns the reply, and the numbers of reads and writes that it took. */
  async function costOf(...words: readonly string[]): Promise<readonly [string, number, number]> {
    rig.link.requests.length = 0;
    const reply = await rig.wire.call(...words);
    const reads = rig.link.requests.filter((request) => READS.test(request) && !request.includes('facts'));
    return [reply, reads.length, rig.countRequests(WRITES)];
  }

  it('takes one round trip after a write or a read of the same gateway', async () => {
    await rig.wire.call('hset', 'h', 'a', '1');
    expect(await costOf('hset', 'h', 'b', '2')).to.deep.equal([':1', 0, 1]);
    await rig.wire.call('set', 'n', '5');
    expect(await costOf('eval', LIMITER, '1', 'n')).to.deep.equal([':6', 0, 1]);
    expect(await costOf('eval', LIMITER, '1', 'n')).to.deep.equal([':7', 0, 1]);
    await rig.wire.call('hgetall', 'missing');
    expect(await costOf('hset', 'missing', 'a', '1')).to.deep.equal([':1', 0, 1]);
  });

  it('gets the current row with its turn after a wrong guess', async () => {
    await rig.wire.call('hincrby', 'h', 'n', '1');
    await other.wire.call('hincrby', 'h', 'n', '10');
    expect(await costOf('hincrby', 'h', 'n', '1')).to.deep.equal([':12', 0, 2]);
  });

  it('is asked for with a batch of checks after a turn, until no other gateway writes it', async () => {
    const asked = (): boolean[] =>
      rig.link.requests.filter((each) => WRITES.test(each)).map((each) => each.includes('"check"'));
    // A gateway that was slow in its turn does not ask, so this may take a second try on a busy machine.
    await eventually(async () => {
      await other.wire.call('hset', 'h', 'n', '1');
      await rig.wire.call('hincrby', 'h', 'n', '1');
      return (await costOf('hincrby', 'h', 'n', '1'))[0] === ':3' && asked().join() === 'true,false';
    });
    expect(await costOf('hincrby', 'h', 'n', '1')).to.deep.equal([':4', 0, 1]);
  });

  for (const [words, reply] of [
    [['set', 'k', 'mine', 'nx'], '+OK'],
    [['hset', 'k', 'a', '1'], ':1'],
    [['eval', "return redis.call('GET', KEYS[1]) or 'none'", '1', 'k'], '$4 none'],
  ] as const) {
    it(`is not answered from a guess by ${words[0]}, if that would write nothing`, async () => {
      await rig.wire.call('set', 'k', 'old');
      await other.wire.call('del', 'k');
      expect(await rig.wire.call(...words)).to.equal(reply);
    });
  }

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

  it('confirms the rows of a turn before it answers without a write', async () => {
    await rig.wire.call('get', 'k');
    await other.wire.call('set', 'k', 'theirs');
    expect(await costOf('set', 'k', 'mine', 'nx')).to.deep.equal(['$-1', 0, 2]);
    expect(rig.link.requests.at(-1)).to.include('"check"');
  });

  it('lets the commands that have waited join the turn', async () => {
    await rig.wire.call('hincrby', 'h', 'n', '1');
    await other.wire.call('hincrby', 'h', 'n', '1');
    rig.link.requests.length = 0;
    const wires = [await rig.sendAndHold('hincrby h n 1\r\n'), await rig.send('hincrby h n 1\r\n')];
    await rig.link.deliver();
    const replies = await Promise.all(wires.map((wire) => wire.call('hget', 'h', 'n')));
    expect([replies, rig.countRequests(WRITES)]).to.deep.equal([[':3', ':4'], 2]);
  });

  it('serves a command that has waited behind one whose client has left', async () => {
    await rig.wire.call('hincrby', 'h', 'n', '1');
    await other.wire.call('hincrby', 'h', 'n', '1');
    const leaving = await rig.sendAndHold('hincrby h n 100\r\n');
    const staying = await rig.send('hincrby h n 1\r\n');
    await rig.giveUp(leaving);
    await rig.link.deliver();
    expect(await staying.call('hget', 'h', 'n')).to.equal(':3');
  });

  it('gives a turn back if its client has left', async () => {
    await rig.wire.call('hincrby', 'h', 'n', '1');
    await other.wire.call('hincrby', 'h', 'n', '1');
    await rig.giveUp(await rig.sendAndHold('hincrby h n 100\r\n'));
    await rig.link.deliver();
    await eventually(async () => rig.link.requests.at(-1)!.includes('"check"'));
    expect(await other.wire.call('hincrby', 'h', 'n', '1')).to.equal(':3');
  });

  it('lets no other command come between the turn of a script with undeclared keys and its batch', async () => {
    const script = "return redis.call('INCRBY', 'n', 100)";
    await rig.wire.call('eval', script, '0');
    await other.wire.call('set', 'n', '1');
    rig.link.requests.length = 0;
    const holder = await rig.sendAndHold(`eval "${script}" 0\r\n`);
    const waiter = await rig.send('incrbyfloat n 10\r\n');
    await rig.wire.call('get', 'another');
    await rig.link.deliver();
    expect([await holder.call('ping'), await waiter.call('ping')]).to.deep.equal([':101', '$3 111']);
    expect(rig.link.requests.filter((request) => WRITES.test(request))[1]).to.include('"101"');
  });

  it('reads again if a node grants no turn', async () => {
    await rig.wire.call('hset', 'h', 'a', '1');
    rig.link.answers = () => {
      rig.link.answers = () => undefined;
      return problem(412, 'precondition-failed');
    };
    expect(await costOf('hset', 'h', 'b', '2')).to.deep.equal([':1', 1, 2]);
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

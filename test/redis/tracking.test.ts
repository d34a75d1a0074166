/** CLIENT TRACKING, with a real node and real time. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { MIB } from '../../lib/base/limits.ts';
import type { GatewayOptions } from '../../lib/redis/gateway/gateway.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { FaultyLink } from './faulty-link.ts';
import { type LocalGateway, startLocalGateway } from './local-gateway.ts';
import { Wire, encodeCommand } from './wire.ts';

const POLLS = /^POST \/borrow/;
/** A key without a cache lease is invalidated within this time. */
const QUIET_MS = 650;
const INVALIDATION = '>2 $10 invalidate *1 $3 key';

describe('client tracking', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let link: FaultyLink;
  let local: LocalGateway;
  let prefix: string;
  let reader: Wire;
  let other: Wire;
  let testCount = 0;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  afterEach(async () => {
    await link.deliver();
    for (const socket of local.sockets) socket.destroy();
    await local[Symbol.asyncDispose]();
    await link[Symbol.asyncDispose]();
  });

  async function start(flags: string[] = [], options: Partial<GatewayOptions> = {}): Promise<void> {
    testCount += 1;
    prefix = `test${testCount}/`;
    link = await FaultyLink.to(node);
    local = await startLocalGateway([link], { prefix, ...options });
    [reader, other] = [new Wire(local.port), new Wire(local.port)];
    await other.call('set', 'key', 'old');
    await reader.call('hello', '3');
    expect(await reader.call('client', 'tracking', 'on', ...flags)).to.equal('+OK');
  }

  async function next(wire = reader): Promise<string> {
    return (await wire.take(1))[0]!.replaceAll('\r\n', ' ').trimEnd();
  }

  async function expectSilence(): Promise<void> {
    await sleep(QUIET_MS);
    expect(await reader.call('echo', 'x')).to.equal('$1 x');
  }

  /**
   * Repeats the reads until no invalidation follows them. On a busy machine, the first cache lease may come
   * too late.
   */
  async function hold(...commands: string[][]): Promise<void> {
    await eventually(() => staysSilentAfter(commands.length > 0 ? commands : [['get', 'key']]));
  }

  async function staysSilentAfter(commands: string[][]): Promise<boolean> {
    await reader.pipeline(commands);
    await sleep(QUIET_MS);
    const first = await reader.call('echo', 'x');
    for (let reply = first; reply !== '$1 x';) reply = await next();
    return first === '$1 x';
  }

  async function expectInvalidation(cause: () => unknown, wanted = INVALIDATION): Promise<void> {
    await cause();
    expect(await Promise.race([next(), sleep(1_000, 'nothing within a second')])).to.equal(wanted);
  }

  /** Writes past the gateway. */
  const change = (): Promise<unknown> => node.set(`${prefix}0/key`, 'new');

  describe('a key stays valid while it is leased, and is invalidated', () => {
    it('once, by a write that passes no gateway', async () => {
      await start();
      await hold();
      await expectInvalidation(change);
      await change();
      await expectSilence();
    });

    it('after a pipeline', async () => {
      await start();
      await hold(['strlen', 'key'], ['exists', 'missing']);
      await expectInvalidation(change);
      await expectInvalidation(() => other.call('set', 'missing', '1'), '>2 $10 invalidate *1 $7 missing');
    });

    it('only in the database that a transaction has selected', async () => {
      await start();
      await hold(['select', '0'], ['multi'], ['select', '1'], ['get', 'key'], ['select', '2'], ['exec']);
      const setIn = (index: string): Promise<string> =>
        other.call(
          'eval',
          "redis.call('select', ARGV[1]) redis.call('set', KEYS[1], 'new')",
          '1',
          'key',
          index,
        );
      for (const index of ['0', '2']) await setIn(index);
      await expectSilence();
      await expectInvalidation(() => setIn('1'));
    });

    it('after a transaction', async () => {
      await start(['optin']);
      await hold(['client', 'caching', 'yes'], ['multi'], ['pttl', 'key'], ['get', 'key'], ['exec']);
      await expectInvalidation(change);
    });

    it('after a script that declares it', async () => {
      await start();
      await hold(['eval_ro', "return redis.call('get', KEYS[1])", '1', 'key']);
      await expectInvalidation(change);
    });

    it('by FLUSHDB', async () => {
      await start();
      await hold();
      await expectInvalidation(() => other.call('flushdb'));
    });

    it('when it expires', async () => {
      await start();
      await other.call('set', 'key', 'old', 'px', '1800');
      const deadlineMs = performance.now() + 1_800;
      await hold();
      // These polls report no time, so only the gateway's own timer can notice the deadline.
      link.answers = (request) => {
        if (!POLLS.test(request)) return undefined;
        const { basisId } = JSON.parse(request.slice(request.indexOf('{'))) as { basisId: string };
        const news = { basisId, lent: [], recalls: [], grantsLease: true, timeMs: 0 };
        return { status: 200, headers: { 'content-type': 'application/json' }, body: JSON.stringify(news) };
      };
      await expectInvalidation(() => sleep(deadlineMs - performance.now() - 200));
      link.answers = () => undefined;
    });

    it('when the lease ends', async () => {
      await start();
      await hold();
      await expectInvalidation(() => (link.holds = POLLS));
    });

    it('when a failed poll cancels the cache leases, although the next one renews the time limit', async () => {
      await start();
      await hold();
      link.answers = (request) => {
        if (!POLLS.test(request)) return undefined;
        link.answers = () => undefined;
        const body = JSON.stringify({ refusal: 'the loans are void' });
        return { status: 200, headers: { 'content-type': 'application/json' }, body };
      };
      await expectInvalidation(() => undefined);
    });

    it('when a reload names other nodes', async () => {
      await start();
      await hold();
      await expectInvalidation(() => local.gateway.reconfigure({ urls: [node.url] }));
    });

    it('also if its value is too large for the near cache', async () => {
      await start([], { memoryBytesMax: 4 * MIB });
      await other.call('set', 'key', 'x'.repeat(MIB / 4));
      await hold();
      await expectInvalidation(change);
    });

    it('also while its client waits for a job', async () => {
      await start();
      await hold();
      reader.socket.write(encodeCommand(['blpop', 'jobs', '0']));
      await expectInvalidation(change);
    });
  });

  describe('a key without a cache lease is invalidated after the reply', () => {
    const get = async (): Promise<unknown> => expect(await reader.call('get', 'key')).to.equal('$3 old');

    it('without a near cache', async () => {
      await start([], { hasNearCache: false });
      await expectInvalidation(get);
    });

    it('if the primary does not answer the offer', async () => {
      await start();
      link.holds = POLLS;
      await expectInvalidation(get);
    });

    it('if a transaction that writes has read it', async () => {
      await start();
      await expectInvalidation(() => reader.pipeline([['multi'], ['get', 'key'], ['incr', 'n'], ['exec']]));
    });

    it('if a script has read it without declaring it', async () => {
      await start();
      await expectInvalidation(() => reader.call('eval', "return redis.call('get', 'key')", '0'));
    });

    it('if its transaction has turned tracking on', async () => {
      await start();
      await reader.call('client', 'tracking', 'off');
      const commands = [['multi'], ['client', 'tracking', 'on'], ['get', 'key'], ['exec']];
      await expectInvalidation(() => reader.pipeline(commands));
    });

    const READS = {
      'a node': [['get', 'key']],
      'a write on the primary': [['multi'], ['get', 'key'], ['incr', 'n'], ['exec']],
    };
    for (const [source, commands] of Object.entries(READS)) {
      it(`if a newer value is read while the answer of ${source} is under way`, async () => {
        await start();
        link.holdsAnswers = /old/;
        const reading = reader.pipeline(commands);
        await link.untilHolding();
        await change();
        await other.call('get', 'key');
        await sleep(QUIET_MS);
        await link.deliver();
        await expectInvalidation(async () => expect((await reading).at(-1)).to.include('old'));
      });
    }

    for (const hasNearCache of [true, false]) {
      it(`and before the reply to its own write, ${hasNearCache ? 'with' : 'without'} a near cache`, async () => {
        await start([], { hasNearCache });
        link.holds = POLLS;
        await get();
        expect([await reader.call('set', 'key', 'new'), await next()]).to.deep.equal([INVALIDATION, '+OK']);
      });
    }

    it('also with REDIRECT, if the reply waits for a client that does not read', async () => {
      await start([], { hasNearCache: false });
      await other.call('set', 'key', 'x'.repeat(MIB));
      await other.call('hello', '3');
      await reader.call('client', 'tracking', 'on', 'redirect', (await other.call('client', 'id')).slice(1));
      reader.socket.pause().write(encodeCommand(['mget', ...Array<string>(24).fill('key')]));
      await eventually(async () => local.sockets.some(({ writableLength }) => writableLength > 0));
      await sleep(QUIET_MS);
      expect(await other.call('echo', 'x')).to.equal('$1 x');
      reader.socket.resume();
      expect(await next(other)).to.equal(INVALIDATION);
    });
  });

  describe('the options', () => {
    it('REDIRECT reaches a subscriber in RESP2, and reports when that one has left', async () => {
      await start();
      const id = (await other.call('client', 'id')).slice(1);
      await other.call('subscribe', '__redis__:invalidate');
      await reader.call('client', 'tracking', 'on', 'redirect', id);
      expect(await reader.call('client', 'getredir')).to.equal(`:${id}`);
      await reader.call('get', 'key');
      await change();
      expect(await next(other)).to.equal('*3 $7 message $20 __redis__:invalidate *1 $3 key');
      await other.call('quit');
      await reader.call('get', 'key');
      await expectInvalidation(change, `>2 $21 tracking-redir-broken :${id}`);
      expect(await reader.call('client', 'trackinginfo')).to.include('broken_redirect');
    });

    it('REDIRECT refuses the id of a connection to another gateway', async () => {
      await start();
      await using second = await startLocalGateway([node], { prefix });
      using far = new Wire(second.port);
      const id = (await far.call('client', 'id')).slice(1);
      expect(await reader.call('client', 'tracking', 'on', 'redirect', id)).to.match(/does not exist/);
      expect(local.log.join()).to.include('the same gateway');
    });

    const EXTEND = [
      'eval',
      "redis.call('pexpire', KEYS[1], 600000) return redis.call('get', KEYS[1])",
      '1',
      'key',
    ];
    const ACQUIRE = [
      'eval',
      "redis.call('set', KEYS[1], 'own', 'nx') return redis.call('get', KEYS[1])",
      '1',
      'key',
    ];
    const OWN_WRITES = {
      SET: [['set', 'key', 'own']],
      'APPEND (slow)': [['append', 'key', 'own']],
      'EXPIRE (slow)': [['expire', 'key', '600']],
      'transaction (slow)': [['multi'], ['append', 'key', 'own'], ['get', 'key'], ['exec']],
      'script (slow)': [EXTEND],
    };
    for (const [name, commands] of Object.entries(OWN_WRITES)) {
      it(`NOLOOP spares a client its own ${name}`, async () => {
        await start(['noloop']);
        await eventually(async () => {
          await hold();
          return staysSilentAfter(commands);
        });
      });
    }

    it('NOLOOP keeps tracking a key that a write has left unchanged', async () => {
      await start(['noloop']);
      await hold();
      expect(await reader.call('set', 'key', 'own', 'nx')).to.equal('_');
      await expectInvalidation(change);
    });

    for (const [name, script] of Object.entries({ holds: EXTEND, 'waits for': ACQUIRE })) {
      it(`NOLOOP tells a script that ${name} a lock only of another client's write`, async () => {
        await start(['noloop']);
        await hold(script);
        await expectInvalidation(change);
      });
    }

    for (const argv of [['append', 'key', 'own'], ['expire', 'key', '600'], EXTEND]) {
      it(`NOLOOP reports a write that lands just before the client's own ${argv[0]} (slow)`, async () => {
        await start(['noloop']);
        await hold();
        link.holds = /^POST \/batch/;
        reader.socket.write(encodeCommand(argv));
        await link.untilHolding();
        await change();
        await link.deliver();
        expect(await next()).to.equal(INVALIDATION);
      });
    }

    it("NOLOOP reports a write that lands just after the client's own script", async () => {
      await start(['noloop']);
      link.holdsAnswers = /"outcome"/;
      const extending = reader.call(...EXTEND);
      await link.untilHolding();
      await change();
      await link.deliver();
      await expectInvalidation(() => extending);
    });

    it('OPTIN tracks only the command after CLIENT CACHING YES', async () => {
      await start(['optin'], { hasNearCache: false });
      const commands = [
        ['get', 'before'],
        ['client', 'caching', 'yes'],
        ['get', 'key'],
        ['get', 'after'],
      ];
      await expectInvalidation(() => reader.pipeline(commands));
      await expectSilence();
    });

    it('OPTOUT tracks all but the command after CLIENT CACHING NO', async () => {
      await start(['optout'], { hasNearCache: false });
      await expectInvalidation(() =>
        reader.pipeline([
          ['client', 'caching', 'no'],
          ['get', 'spared'],
          ['get', 'key'],
        ]),
      );
      await expectSilence();
    });

    it('OFF, RESET and the end of a connection free the keys', async () => {
      await start();
      const hasKeys = async (count: number): Promise<boolean> =>
        (await other.call('info', 'stats')).includes(`tracking_total_keys:${count}`);
      for (const command of [['client', 'tracking', 'off'], ['reset'], ['quit']]) {
        await reader.pipeline([
          ['hello', '3'],
          ['client', 'tracking', 'on'],
        ]);
        await hold();
        expect(await hasKeys(1)).to.equal(true);
        await reader.call(...command);
        await eventually(() => hasKeys(0));
      }
    });

    it('tracked keys count towards --memory', async () => {
      await start([], { memoryBytesMax: MIB });
      // The copies of these keys alone would fit the near cache.
      await reader.call('mget', ...Array.from({ length: 400 }, (_, index) => `key${index}`));
      expect(local.gateway.figures().nearCache.limit).to.include('--memory');
      expect(await next()).to.match(/^>2 \$10 invalidate/);
    });
  });
});

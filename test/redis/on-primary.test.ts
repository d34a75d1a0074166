/** The primary's rules for Redis commands, as a gateway's clients meet them. lib/redis/primary/commands/README.md lists them. */
import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { RUNTIME_TIMERS } from '../../lib/client/time/timers.ts';
import type { GatewayOptions } from '../../lib/redis/gateway/gateway.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';
import { type CannedAnswer, problem } from './faulty-link.ts';
import { GatewayRig } from './gateway-rig.ts';

const [ADMIN, READER, NARROW, TENANT] = ['admin', 'reader', 'narrow', 'tenant'].map((name) =>
  name.padEnd(32, '0'),
);
const TOKENS = [
  `admin ${ADMIN}`,
  `client-read ${READER}`,
  `client-write prefix=narrow/0/mine ${NARROW}`,
  `client-write name=tenant prefix=tenant/ quota=1MiB ${TENANT}`,
];
const ROUTE = /^POST \/redis/;
const APPEND = "return redis.call('APPEND', KEYS[1], 'x')";

describe('a gateway whose primary decides', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rigs: GatewayRig[];
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    await writeFile(`${cluster.directory}/tokens`, `${TOKENS.join('\n')}\n`);
    node = await cluster.start('node', { 'token-file': `${cluster.directory}/tokens` });
    node.accessToken = ADMIN;
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rigs = [];
    rig = await start();
  });
  afterEach(() => Promise.all(rigs.map((each) => each[Symbol.asyncDispose]())));

  async function start(options: Partial<GatewayOptions> = {}): Promise<GatewayRig> {
    rigs.push(await GatewayRig.start(node, { access: { token: ADMIN }, ...options }));
    return rigs.at(-1)!;
  }

  async function metric(name: string): Promise<number> {
    const response = await fetch(`${node.url}/metrics`, { headers: { authorization: `Bearer ${ADMIN}` } });
    const line = (await response.text())
      .split('\n')
      .find((each) => each.startsWith(`shiplog_redis_${name} `));
    return Number(line?.split(' ')[1] ?? 0);
  }

  it('sends a command in one request, and a script only once', async () => {
    const script = `${APPEND} -- sent once`;
    // The first script loads Lua. On a busy machine, that takes so long that the gateway repeats its request.
    await rig.wire.call('eval', script, '1', 'k');
    const countBefore = await metric('transactions_total');
    rig.link.requests.length = 0;
    expect([
      await rig.wire.call('hset', 'h', 'a', '1'),
      await rig.wire.call('eval', script, '1', 'k'),
    ]).to.deep.equal([':1', ':2']);
    const requests = rig.link.requests.filter((request) => !request.includes('facts'));
    expect(requests.map((request) => ROUTE.test(request) && !request.includes('APPEND'))).to.deep.equal([
      true,
      true,
    ]);
    expect(await metric('transactions_total')).to.equal(countBefore + 2);
  });

  it('answers commands that keep writing nothing from the near cache, and sends the first that writes', async () => {
    await rig.wire.call('hset', 'h', 'a', '1');
    await eventually(async () => {
      expect(await rig.wire.call('hsetnx', 'h', 'a', '2')).to.equal(':0');
      return rig.local.gateway.figures().nearCache.hits > 0;
    });
    rig.link.requests.length = 0;
    expect(await rig.wire.call('hsetnx', 'h', 'a', '2')).to.equal(':0');
    expect(await rig.wire.call('hsetnx', 'h', 'b', '2')).to.equal(':1');
    const requests = rig.link.requests.filter((request) => !/facts|borrow/.test(request));
    expect(requests.map((request) => ROUTE.test(request))).to.deep.equal([true]);
  });

  it('gets the reply of a script from a restarted primary, which has lost the source (slow)', async () => {
    await rig.wire.call('eval', APPEND, '1', 'k');
    const wire = await rig.sendAndHold(`eval "${APPEND}" 1 k\r\n`, ROUTE);
    rig.link.cut();
    await rig.link.deliver(ROUTE);
    await node.kill();
    await node.restart();
    await rig.link.deliver();
    expect([await wire.call('ping'), await rig.stored('k')]).to.deep.equal([':2', 'xx']);
  });

  it('lets no late attempt take a value, after a retry has found none', async () => {
    const wire = await rig.sendAndHold('getdel k\r\n', ROUTE);
    rig.link.cut();
    expect(await wire.call('ping')).to.equal('$-1');
    await node.set(`${rig.prefix}0/k`, 'job');
    await rig.link.deliver();
    expect(await rig.stored('k')).to.equal('job');
  });

  describe('scripts of several clients that arrive together', () => {
    const ADD =
      "if ARGV[1] == 'loop' then while true do end end return redis.call('INCRBY', KEYS[1], ARGV[1])";

    /** Returns the replies, and the number of transactions in each request to the primary. */
    async function runTogether(calls: readonly (readonly string[])[]): Promise<[string[], number[]]> {
      const wires = calls.map(() => rig.connect());
      for (const [index, wire] of wires.entries()) {
        await wire.call('eval', calls[index]![0]!, '1', 'warm', '0');
      }
      rig.link.requests.length = 0;
      const replies = await Promise.all(
        calls.map(([script, ...words], index) => wires[index]!.call('eval', script!, '1', ...words)),
      );
      const requests = new Set(rig.link.requests.filter((request) => ROUTE.test(request)));
      return [replies, [...requests].map((request) => request.split('"commands"').length - 1)];
    }

    it('share a request with the same script on other keys, but not with another script', async () => {
      const [replies, counts] = await runTogether([
        [ADD, 'a', '1'],
        [APPEND, 'b'],
        [ADD, 'c', '3'],
        [ADD, 'd', 'no number'],
      ]);
      expect(replies.slice(0, 3)).to.deep.equal([':1', ':1', ':3']);
      expect(replies[3]).to.match(/^-ERR value is not an integer/);
      expect(counts).to.have.members([3, 1]);
    });

    it('run once each, if one of them never ends (slow)', async () => {
      const [replies] = await runTogether([
        [ADD, 'a', '1'],
        [ADD, 'b', 'loop'],
        [ADD, 'c', '3'],
      ]);
      expect(replies[1]).to.match(/^-ERR the script was ended/);
      expect([replies[0], replies[2], await rig.stored('a'), await rig.stored('c')]).to.deep.equal([
        ':1',
        ':3',
        '1',
        '3',
      ]);
    });
  });

  describe('a script beyond the limits of the primary', () => {
    const SCRIPTS: Readonly<Record<string, readonly [script: string, reply: RegExp]>> = {
      'its steps': [`for i = 1, 3e6 do end ${APPEND}`, /^:1$/],
      'its memory': ["return string.rep('a', 1e8)", /^-ERR the script was ended.*used up Lua's 62 MiB/],
    };
    for (const [name, [script, reply]] of Object.entries(SCRIPTS)) {
      it(`runs in the gateway after it has used up ${name} there (slow)`, async () => {
        const declinedBefore = await metric('declined_total{reason="script-limit"}');
        expect(await rig.wire.call('eval', script, '1', 'k')).to.match(reply);
        expect(await metric('declined_total{reason="script-limit"}')).to.equal(declinedBefore + 1);
        expect(await rig.wire.call('eval', APPEND, '1', 'other')).to.equal(':1');
      });
    }

    it('runs in the gateway after it has used up its time there (slow)', async () => {
      const declined = (): Promise<number> => metric('declined_total{reason="script-limit"}');
      const declinedBefore = await declined();
      // Each further letter makes the search half as long again, until it is too long on any machine.
      for (let length = 16; (await declined()) === declinedBefore; length += 1) {
        const script = `string.find(string.rep('a', ${length}), string.rep('.-', 10) .. 'b') ${APPEND}`;
        expect(await rig.wire.call('eval', script, '1', `k${length}`)).to.equal(':1');
      }
      expect(await declined()).to.equal(declinedBefore + 1);
      expect(await rig.wire.call('eval', APPEND, '1', 'other')).to.equal(':1');
    });

    it('is like commands that write much', async () => {
      const declinedBefore = await metric('declined_total{reason="too-large"}');
      const replies = await rig.wire.pipeline(
        ['a', 'b', 'c'].map((key) => ['setrange', key, '1500000', 'x']),
      );
      expect(replies).to.deep.equal(Array(3).fill(':1500001\r\n'));
      expect(await metric('declined_total{reason="too-large"}')).to.equal(declinedBefore + 1);
    });

    it("can't change what the next script finds", async () => {
      for (const name of ['setfenv', 'getfenv', 'debug', 'newproxy']) {
        expect(await rig.wire.call('eval', `return type(${name})`, '0')).to.include('nonexistent global');
      }
      expect(await rig.wire.call('eval', "rawset(redis, 'call', type)", '0')).to.include('readonly');
    });
  });

  describe('the token', () => {
    for (const command of [
      "'GET', 'secret'",
      "'SET', 'secret', 'theirs'",
      "'DEL', 'secret'",
      "'COPY', 'secret', 'mine2'",
    ]) {
      it(`is checked for the undeclared key of ${command}`, async () => {
        await node.set('narrow/0/secret', 'hidden');
        const { wire, link } = await start({ prefix: 'narrow/', access: { token: NARROW } });
        expect(await wire.call('eval', `return redis.pcall(${command})`, '1', 'mine')).to.match(
          /^-ERR prefix-required/,
        );
        expect(
          link.requests.filter((request) => request.includes('secret') && !ROUTE.test(request)),
        ).to.deep.equal([]);
        expect(await node.get('narrow/0/secret')).to.equal('hidden');
      });
    }

    it('may only read, and still runs a script that writes nothing', async () => {
      await rig.wire.call('set', 'k', 'v');
      const { wire } = await start({ prefix: rig.prefix, access: { token: READER } });
      expect(await wire.call('eval', "return redis.call('GET', KEYS[1])", '1', 'k')).to.equal('$1 v');
      expect(await wire.call('eval', APPEND, '1', 'k')).to.match(/^-ERR scope-required/);
    });

    it('has a quota, which refuses growth and allows a removal', async () => {
      const { wire } = await start({ prefix: 'tenant/', access: { token: TENANT } });
      await wire.call('hset', 'h', 'a', '1', 'b', '2');
      await wire.call('set', 'large', 'x'.repeat(2 << 20));
      await eventually(async () => (await wire.call('append', 'k', 'x')).includes('quota-exceeded'));
      expect(await wire.call('hdel', 'h', 'a')).to.equal(':1');
    });
  });

  it('runs a script that makes its key from the time in one request', async () => {
    const script = "local t = redis.call('TIME') return redis.call('INCR', t[1] .. t[2])";
    await rig.wire.call('eval', script, '0');
    rig.link.requests.length = 0;
    expect([
      await rig.wire.call('eval', script, '0'),
      rig.countRequests(/^POST \/(redis|batch)/),
    ]).to.deep.equal([':1', 1]);
  });

  it('invalidates a key that a script has not declared', async () => {
    const reader = await start({ prefix: rig.prefix });
    await rig.wire.call('set', 'k', 'old');
    await eventually(async () => {
      await reader.wire.call('get', 'k');
      return reader.local.gateway.figures().nearCache.hits > 0;
    });
    await rig.wire.call('eval', "redis.call('SET', 'k', 'new')", '0');
    expect(await reader.wire.call('get', 'k')).to.equal('$3 new');
  });

  describe('the order of a script and a write of a key that it has not declared', () => {
    const script = (value: string): string => `eval "redis.call('set', 'k', '${value}')" 1 declared`;
    const call = async (line: string): Promise<string> => (await rig.send(`${line}\r\n`)).call('ping');
    // The client's clock stands still in some tests, so that no request counts as late.
    afterEach(() => restore());

    /** Holds a request with this command of two clients, one of which then gives up. */
    async function leaveSharedRequest(line: string): Promise<void> {
      const nowMs = RUNTIME_TIMERS.monotonicMs();
      stub(RUNTIME_TIMERS, 'monotonicMs').returns(nowMs);
      await rig.sendAndHold(`${line}\r\n`, /old|^POST \/redis/);
      const leaving = await rig.send(`${line}\r\n`);
      await rig.send(`${line}\r\n`);
      await rig.link.deliver(/old|^POST \/redis/);
      await rig.link.untilHolding();
      rig.link.holds = undefined;
      await rig.giveUp(leaving);
    }

    for (const [name, earlier, later] of [
      ['a script before a SET', script('old'), 'set k new'],
      ['a SET before a script', 'set k old', script('new')],
    ] as const) {
      it(`resolves ${name}, if its client has given up`, async () => {
        await call(script('old'));
        await call(script('new'));
        await rig.giveUp(await rig.sendAndHold(`${earlier}\r\n`, /old|^POST \/redis/));
        rig.link.cut();
        await call(later);
        await rig.link.deliver();
        expect(await rig.stored('k')).to.equal('new');
      });

      it(`awaits ${name}, if its client has left a request that it shares with another`, async () => {
        await call(script('old'));
        await call(script('new'));
        await leaveSharedRequest(earlier);
        const calling = call(later);
        // The pause is a lower bound, which lets a wrong write leave.
        await pause(100);
        await rig.link.deliver();
        await calling;
        expect(await rig.stored('k')).to.equal('new');
      });

      it(`awaits ${name}, if it has been out for so long that its client may have given up`, async () => {
        await call(script('old'));
        await call(script('new'));
        await rig.sendAndHold(`${earlier}\r\n`, /old|^POST \/redis/);
        rig.link.holds = undefined;
        // The pauses are lower bounds: the first makes the request late, and the second lets a wrong write leave.
        await pause(150);
        const calling = call(later);
        await pause(100);
        await rig.link.deliver();
        await calling;
        expect(await rig.stored('k')).to.equal('new');
      });
    }

    it('awaits an abandoned SET also before the first undeclared write of a script', async () => {
      await rig.wire.call('eval', APPEND, '1', 'warm');
      await leaveSharedRequest('set k old');
      const calling = call(script('new'));
      // The pause is a lower bound, which lets a wrong write leave.
      await pause(500);
      await rig.link.deliver();
      await calling;
      expect(await rig.stored('k')).to.equal('new');
    });

    it('does not hold up a script that keeps to its declared keys, nor a write beside one', async () => {
      await rig.sendAndHold('set k old\r\n', /old/);
      await pause(150);
      expect(await rig.wire.call('eval', APPEND, '1', 'counted')).to.equal(':1');
      await rig.link.deliver();

      await rig.sendAndHold(`eval "${APPEND}" 1 counted\r\n`, ROUTE);
      await pause(150);
      expect(await rig.wire.call('set', 'k', 'new')).to.equal('+OK');
      await rig.link.deliver();
    });
  });

  it('runs a transaction itself while its kind writes and returns data, and asks the primary only once', async () => {
    const view = async (session: string): Promise<string> => {
      const commands = [['multi'], ['get', session], ['expire', session, '60'], ['exec']];
      return (await rig.wire.pipeline(commands)).at(-1)!;
    };
    const data = 'x'.repeat(100);
    await rig.wire.call('mset', 'a', data, 'b', data, 'c', '1', 'd', '1');
    rig.link.requests.length = 0;
    expect([await view('a'), await view('b')]).to.deep.equal(
      Array(2).fill(`*2\r\n$100\r\n${data}\r\n:1\r\n`),
    );
    expect(rig.countRequests(ROUTE)).to.equal(1);
    await view('c');
    await view('d');
    expect(rig.countRequests(ROUTE)).to.equal(2);
  });

  const CLOSED: Readonly<Record<string, CannedAnswer>> = {
    'a proxy that does not know the route': { status: 404, body: '<html>Not Found</html>' },
    'a proxy that forbids it': { status: 403, body: '<html>Forbidden</html>' },
    'a replica that rejects writes': problem(503, 'read-only-replica'),
  };
  for (const [name, answer] of Object.entries(CLOSED)) {
    it(`runs commands itself behind ${name}, and tries again after 10 s`, async () => {
      rig.link.answers = (request) => (ROUTE.test(request) ? answer : undefined);
      expect([
        await rig.wire.call('append', 'k', 'x'),
        await rig.wire.call('append', 'k', 'x'),
      ]).to.deep.equal([':1', ':2']);
      expect(rig.countRequests(ROUTE)).to.equal(1);
      rig.link.answers = () => undefined;
      rig.clock.advanceSync(10_000);
      expect([await rig.wire.call('append', 'k', 'x'), rig.countRequests(ROUTE)]).to.deep.equal([':3', 2]);
    });
  }
});

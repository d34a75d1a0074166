/** The primary's rules for Redis commands. Those that need Lua or a gateway are in test/redis/on-primary.test.ts. */
import { expect } from 'chai';
import { KIB } from '../../../../lib/base/limits.ts';
import { ReplyBudget } from '../../../../lib/redis/primary/commands/reply-budget.ts';
import { executeBatch } from '../../../../lib/services/write-api.ts';
import type { RedisResult } from '../../../../lib/redis/primary/commands/redis-write.ts';
import { Grant } from '../../../../lib/http/access/grant.ts';
import type { LiveNodeOptions } from '../../../../lib/node/live-options.ts';
import { formatPosition } from '../../../../lib/protocol/position.ts';
import { boundsIn } from '../../../../lib/config/eviction-option.ts';
import { ArbitratedCluster } from '../../../cluster/auto-failover/arbitrated-cluster.ts';
import { executeSingle } from '../../../support/execute.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { type Machine, MemoryCluster } from '../../../support/memory-cluster.ts';
import { put } from '../../../services/past/undo-pair.ts';
import { type CallTerms, documentOf, executeRedis, newRequest } from './redis-request.ts';

const LIVE = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 5_000,
  queueBytesMax: 1 << 26,
  ackDefault: 'step',
  ackMinimum: 'memory',
} as const;

describe('Redis commands on the primary', () => {
  let cluster: ArbitratedCluster;
  let primary: Machine;
  let replica: Machine;

  beforeEach(async () => {
    ({ cluster, a: primary, b: replica } = await ArbitratedCluster.of(2));
    configure({});
  });
  afterEach(() => cluster.stopAll());

  const configure = (more: Partial<LiveNodeOptions>): void => {
    for (const { node } of [primary, replica]) node.reconfigure({ ...LIVE, ...more });
  };
  const send = (commands: readonly string[], terms?: CallTerms, { node } = primary): Promise<RedisResult> =>
    executeRedis(node, commands, terms);
  const run = (...args: Parameters<typeof send>): Promise<RedisResult> => cluster.clock.until(send(...args));
  const codeOf = (sending: Promise<unknown>): Promise<unknown> =>
    cluster.clock.until(sending.catch(({ code }: { code: string }) => code));
  const valueOf = (key: string, { node } = primary): unknown => node.reads.read(`db/${key}`)?.value;
  const endLsn = (): number => primary.node.reads.visiblePosition().lsn;

  it('share one write of a key among the calls that wait together', async () => {
    const lsnBefore = endLsn();
    const results = await cluster.clock.until(Promise.all([1, 2, 3].map(() => send(['append k x']))));
    expect(results.map(({ text }) => text)).to.deep.equal(
      [1, 2, 3].map((count) => `{"results":[[${count}]]}`),
    );
    expect(endLsn() - lsnBefore, 'one put and three records').to.equal(4);
    expect([results[0]!.ack, valueOf('k', replica)]).to.deep.equal([1, 'xxx']);
  });

  describe('the reply is in the idempotency record', () => {
    it('answers a retry at the successor, without running it again', async () => {
      const request = newRequest();
      const { text } = await run(['append k x'], { request });
      cluster.isolate(primary);
      await cluster.until(() => replica.node.role === 'primary');
      expect(await run(['append k x'], { request }, replica)).to.include({ text, isRecorded: true });
      expect(valueOf('k', replica)).to.equal('x');
      cluster.heal();
    });

    it('runs two attempts that arrive together once', async () => {
      const request = newRequest();
      const attempts = [send(['append k x'], { request }), send(['append k x'], { request })];
      const [first, second] = await cluster.clock.until(Promise.all(attempts));
      expect([second!.text, valueOf('k')]).to.deep.equal([first!.text, 'x']);
    });

    it('runs no call while the request that resolves it is still queued', async () => {
      const request = newRequest();
      const sending = send(['append k x'], { request });
      const resolution = { request: { ...request, fingerprint: '2'.repeat(16) } };
      void executeBatch(
        primary.node.writes,
        [{ operation: { kind: 'check', key: 'db/k' }, condition: {} }],
        {},
        resolution,
      );
      expect([await codeOf(sending), valueOf('k')]).to.deep.equal(['idempotency-key-reused', undefined]);
    });
  });

  it('looks for the idempotency record before it declines', async () => {
    const request = newRequest();
    const { text } = await run(['append k x'], { request });
    configure({ runsRedisCommands: false });
    expect(await run(['append k x'], { request })).to.include({ text });
  });

  describe('what the primary declines', () => {
    const TEXT = 'x'.repeat(10 * KIB);
    const DECLINED: Readonly<
      Record<string, readonly [reason: string, commands: readonly string[], terms?: CallTerms]>
    > = {
      'a listing': ['listing', ['set k v', 'keys *']],
      'large replies': ['too-large', [`set k ${TEXT}`, ...Array<string>(20).fill('get k')]],
      'a collection above its limit': [
        'too-large',
        [`hset k f ${TEXT}`],
        { document: { collectionBytesMax: KIB } },
      ],
      'an unknown command': ['closed', ['set k v', 'later k']],
      'another version of the evaluator': ['closed', ['append k x'], { document: { version: 1_000 } }],
      'a key beyond the token': ['token', ['append k x'], { grant: new Grant({ prefixes: ['db/other'] }) }],
    };
    for (const [name, [reason, commands, terms]] of Object.entries(DECLINED)) {
      it(`includes ${name}, and nothing is logged`, async () => {
        const lsnBefore = endLsn();
        expect(await run(commands, terms)).to.include({ declined: reason, isRecorded: false });
        expect(endLsn()).to.equal(lsnBefore);
      });
    }

    it('is only the call at fault, if several share a view', async () => {
      const calls = [send(['append k a']), send(['append k b', 'keys *']), send(['append k c'])];
      const results = await cluster.clock.until(Promise.all(calls));
      expect([results.map(({ declined }) => declined), valueOf('k')]).to.deep.equal([
        [undefined, 'listing', undefined],
        'ac',
      ]);
    });

    it('includes all but short replies while the disk is low on space', () => {
      const budget = new ReplyBudget(new FakeClock());
      expect([128, 129].map((length) => budget.take(['x'.repeat(length)], 1_000 * KIB))).to.deep.equal([
        true,
        false,
      ]);
    });

    it('includes replies beyond their budget, until small ones or time have made room', () => {
      const clock = new FakeClock();
      const budget = new ReplyBudget(clock);
      const large = ['x'.repeat(129 * KIB)];
      const takeAll = (): number => {
        let count = 0;
        while (budget.take(large, Infinity)) count += 1;
        return count;
      };
      expect(takeAll()).to.equal(1_024);
      expect(budget.take(Array<string>(128).fill(''), Infinity)).to.equal(true);
      expect(takeAll()).to.equal(1);
      clock.advanceSync(12 * 3_600_000);
      expect(takeAll()).to.equal(512);
    });
  });

  describe('an answer that writes nothing', () => {
    it('logs nothing', async () => {
      const lsnBefore = endLsn();
      expect(await run(['getdel k'])).to.include({ isRecorded: false });
      expect(endLsn()).to.equal(lsnBefore);
    });

    it('gets an idempotency record on demand, so that a late attempt takes nothing', async () => {
      const request = newRequest();
      const { text } = await run(['getdel k'], { request, needsRecord: true });
      await run(['set k job']);
      expect([(await run(['getdel k'], { request })).text, valueOf('k')]).to.deep.equal([text, 'job']);
    });

    it('gets an idempotency record on demand if it declines, too', async () => {
      const request = newRequest();
      configure({ runsRedisCommands: false });
      expect(await run(['append k x'], { request, needsRecord: true })).to.include({ isRecorded: true });
      configure({});
      expect([(await run(['append k x'], { request })).text, valueOf('k')]).to.deep.equal([
        '{"declined":"closed"}',
        undefined,
      ]);
    });

    it('logs nothing beside a call that writes', async () => {
      const [, reading] = await cluster.clock.until(Promise.all([send(['append k x']), send(['getex k'])]));
      expect(reading).to.include({ isRecorded: false, ack: 1 });
      expect(reading.text).to.contain('x');
    });

    it('waits for no replica that is down, unless that has to stay in sync', async () => {
      const pair = await MemoryCluster.pair();
      pair.primary.node.reconfigure({ ...LIVE, ackDefault: 1 });
      await pair.cluster.clock.until(executeRedis(pair.primary.node, ['set k v']));
      pair.replica.kill();
      const reading = executeRedis(pair.primary.node, ['setnx k other']);
      expect(await pair.cluster.clock.until(reading)).to.include({ text: '{"results":[[0]]}' });
      await pair.cluster.stopAll();
    });

    it('does not come from a primary whose leases have run out, though it has not noticed a fault yet', async () => {
      cluster.isolate(primary);
      await cluster.until(() => !primary.node.report.status().inStep);
      const outcome = await codeOf(send(['getdel k']).then(({ declined }) => declined ?? 'answered'));
      expect(outcome).not.to.equal('answered');
      cluster.heal();
    });

    it('does not come from a primary that has been replaced', async () => {
      cluster.isolate(primary);
      await cluster.until(() => replica.node.role === 'primary');
      await run(['set k job'], {}, replica);
      const outcome = await codeOf(send(['getdel k']).then(({ declined }) => declined ?? 'answered'));
      expect(outcome).not.to.equal('answered');
      cluster.heal();
    });
  });

  it('gives each token a view and a frame of its own', async () => {
    const lsnBefore = endLsn();
    const calls = ['one', 'two'].map((name) => send(['append k x'], { grant: new Grant({ name }) }));
    await cluster.clock.until(Promise.all(calls));
    expect([endLsn() - lsnBefore, valueOf('k')]).to.deep.equal([4, 'xx']);
  });

  it('waits for a caller that holds the reservation of its key', async () => {
    await run(['set k a']);
    const { position } = primary.node.reads.read('db/k')!;
    const sendReserving = (lsn: number, id?: string) => {
      const writes = [{ operation: put('db/k', 'b'), condition: { ifMatch: [{ ...position, lsn }] } }];
      return cluster.clock.until(
        executeBatch(primary.node.writes, writes, {}, { keyReservation: { lengthMs: 500, id } }),
      );
    };
    const lost = await sendReserving(0);
    const appending = send(['append k c']);
    await cluster.clock.advance(100);
    expect(
      await sendReserving(position.lsn, 'keyReservation' in lost ? lost.keyReservation.id : undefined),
    ).to.include({
      outcome: 'written',
    });
    await cluster.clock.until(appending);
    expect(valueOf('k')).to.equal('bc');
  });

  it('gets through beside blind writes that never pause', async () => {
    let [isDone, count] = [false, 0];
    const increment = async (): Promise<void> => {
      for (; !isDone; count += 1) {
        await executeSingle(
          primary.node.writes,
          { kind: 'increment', key: 'db/k', by: 1n },
          {},
          { ack: 'local' },
        );
      }
    };
    const counting = [increment(), increment()];
    const result = await cluster.clock.until(
      send(['incrbyfloat k 1000'], { durability: { ack: 'local' } }).finally(() => (isDone = true)),
    );
    await cluster.clock.until(Promise.all(counting));
    expect([result.declined, valueOf('k')]).to.deep.equal([undefined, String(1_000 + count)]);
  });

  describe('cache fills', () => {
    it('takes the creation of a hash for a fill, which the next call sees', async () => {
      configure({ bounds: boundsIn(['db/=1GiB,async']) });
      const durability = { mayFill: true } as const;
      expect(await run(['hset k a 1', 'expire k 3600'], { durability })).to.include({ ack: 'memory' });
      expect(await run(['hset k b 2', 'hlen k'], { durability })).to.include({
        ack: 1,
        text: '{"results":[[1,2]],"hits":1}',
      });
    });

    it('compares the positions of WATCH', async () => {
      await run(['set k a']);
      const watched = [['k', formatPosition(primary.node.reads.read('db/k')!.position)]] as const;
      const document = { transactions: [{ ...documentOf(['append k b']).transactions[0]!, watched }] };
      expect((await run([], { document })).text).to.equal('{"results":[[2]]}');
      expect((await run([], { document })).text).to.equal('{"results":[null]}');
    });
  });

  describe('an idempotency record', () => {
    const TEXT = 'x'.repeat(KIB);
    beforeEach(() => run([`hset session data ${TEXT}`, `set page ${TEXT}`, `rpush jobs ${TEXT} ${TEXT}`]));

    for (const commands of [
      ['hgetall session', 'expire session 3600'],
      ['mget page', 'incr views'],
      ['getex page ex 3600'],
      ['hset session seen now', 'hgetall session'],
    ]) {
      it(`holds no copy of what ${commands.join(' and ')} read`, async () => {
        const lsnBefore = endLsn();
        expect(await run(commands)).to.include({ declined: 'returns-data' });
        expect(endLsn()).to.equal(lsnBefore);
      });
    }

    it('holds no such copy on demand either', async () => {
      expect(await run(['getex page'], { needsRecord: true })).to.include({
        text: '{"declined":"returns-data"}',
      });
    });

    it('holds the job that a transaction has taken, and the results of counters', async () => {
      for (const commands of [
        ['lindex jobs 0', 'ltrim jobs 1 -1'],
        ['lpop jobs'],
        Array(50).fill('incrbyfloat n 0.1'),
      ]) {
        const request = newRequest();
        const [first, retry] = [await run(commands, { request }), await run(commands, { request })];
        expect(first.declined).to.equal(undefined);
        const { results, takes } = JSON.parse(first.text);
        expect(JSON.parse(retry.text)).to.deep.equal({ results, ...(takes && { takes }) });
      }
    });
  });

  it('is turned off and on by a reload', async () => {
    configure({ runsRedisCommands: false });
    expect(await run(['append k x'])).to.include({ declined: 'closed' });
    configure({});
    expect(await run(['append k x'])).to.include({ text: '{"results":[[1]]}' });
  });
});

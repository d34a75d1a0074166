import { expect } from 'chai';
import { spy } from 'sinon';
import { LIMITS } from '../../lib/base/limits.ts';
import { executeBatch } from '../../lib/services/write-api.ts';
import { operationsOf } from '../../lib/protocol/operation-codec.ts';
import type { Operation } from '../../lib/protocol/operation.ts';
import type { RequestedOperation } from '../../lib/protocol/requested-operation.ts';
import { Checkpointer } from '../../lib/storage/table/write/checkpointer.ts';
import { WriteThrottle } from '../../lib/storage/write-throttle.ts';
import { ForkedPair } from '../cluster/bootstrap/forked-pair.ts';
import { untilEqual } from '../cluster/promotion/three-nodes.ts';
import { UndoPair, del, engineOf, put } from '../services/past/undo-pair.ts';
import { readSalvage } from '../faults/scenarios/journal.ts';
import { executeSingle } from '../support/execute.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';

const LARGE = 'ü'.repeat(150);
const TOUCH = { kind: 'touch', key: 'k', expiry: { ttlMs: 86_400_000 } } as const;
const PERSIST = { ...TOUCH, expiry: undefined };

describe('a touch of a large value', () => {
  let cluster: MemoryCluster;
  afterEach(() => cluster.stopAll());

  /** Writes one operation or a batch, and returns what the log has got. */
  async function write(machine: Machine, ...operations: RequestedOperation[]): Promise<Operation[]> {
    const logged: Operation[] = [];
    const stop = engineOf(machine).committer.onCommitted((all) => logged.push(...all.flatMap(operationsOf)));
    const { writes } = machine.node;
    const batch = operations.map((operation) => ({ operation, condition: {} }));
    await cluster.clock.until<unknown>(
      batch.length === 1 ? executeSingle(writes, operations[0]!, {}) : executeBatch(writes, batch),
    );
    stop();
    return logged;
  }

  const kindsOf = async (machine: Machine, ...operations: RequestedOperation[]): Promise<string> =>
    (await write(machine, ...operations)).map(({ kind }) => kind).join(' ');

  async function start(...options: Parameters<typeof UndoPair.start>): Promise<UndoPair> {
    const started = await UndoPair.start(...options);
    cluster = started;
    await started.write(put('k', LARGE));
    return started;
  }

  it('leaves the value out, unless that is small or from the same frame', async () => {
    const { primary, replica } = await start();
    expect(await kindsOf(primary, TOUCH, PERSIST, put('k', `${LARGE}!`), TOUCH)).to.equal(
      'renew renew put put',
    );
    expect(await kindsOf(primary, PERSIST)).to.equal('renew');
    await untilEqual(cluster, primary, replica);
    expect(engineOf(replica).table.get('k')).to.include({ value: `${LARGE}!`, expiresAtMs: null });
    await write(primary, put('k', 'small'));
    expect(await kindsOf(primary, TOUCH)).to.equal('put');
  });

  it('logs the value once more in each epoch and segment, and forgets it with the log', async () => {
    const pair = await start();
    await pair.promote();
    expect(await kindsOf(pair.primary, TOUCH)).to.equal('put');
    const [renewal] = (await write(pair.primary, TOUCH)).filter((each) => each.kind === 'renew');
    await pair.outgrowLog();
    expect(await kindsOf(pair.primary, TOUCH)).to.equal('put');
    await cluster.clock.advance(2_000);
    expect(engineOf(pair.primary).table.renewedValues.get(renewal!)).to.equal(undefined);
  });

  it('counts with its value against the write rate of primary and replica', async () => {
    const { primary, replica } = await start();
    await untilEqual(cluster, primary, replica);
    const admit = spy(WriteThrottle.prototype, 'admit');
    try {
      expect(await kindsOf(primary, TOUCH)).to.equal('renew');
      await untilEqual(cluster, primary, replica);
    } finally {
      admit.restore();
    }
    expect(admit.args.filter(([bytes]) => bytes > Buffer.byteLength(LARGE))).to.have.length(2);
  });

  it('counts with its value against the limit of a replay, until a checkpoint covers it', async () => {
    cluster = new MemoryCluster();
    const a = cluster.machine('a', { checkpointIntervalMs: 60_000 });
    await a.start();
    const noteApplied = spy(Checkpointer.prototype, 'noteApplied');
    try {
      await write(a, put('k', LARGE));
      expect(await kindsOf(a, TOUCH, PERSIST)).to.equal('renew renew');
      await cluster.clock.advance(2_000);
    } finally {
      noteApplied.restore();
    }
    const checkpointer = noteApplied.lastCall.thisValue as Checkpointer;
    const { wal } = engineOf(a);
    const unloggedBytes = (): number =>
      LIMITS.uncheckpointedBytesMax - checkpointer.headroomBytes - wal.bytesAfter(wal.checkpointedLsn);
    expect(unloggedBytes()).to.equal(2 * Buffer.byteLength(LARGE));
    checkpointer.request();
    await cluster.clock.advance(1_000);
    expect(unloggedBytes()).to.equal(0);
  });

  it('logs the value with logTouchedValues', async () => {
    const { primary } = await start({ node: { logTouchedValues: true } });
    expect(await kindsOf(primary, TOUCH)).to.equal('put');
  });

  it('shows its value in watch and history after an overwrite, on a node that never had the put', async () => {
    const pair = await start({ archive: null });
    const { primary } = pair;
    await cluster.clock.advance(5_000);
    const late = cluster.machine('late', { follow: primary.url });
    await late.start();
    await untilEqual(cluster, primary, late);
    const position = primary.node.reads.visiblePosition();
    expect(engineOf(late).wal.start.lsn).to.equal(position.lsn);
    expect(await kindsOf(primary, TOUCH, put('k', 'next'))).to.equal('renew put');
    await untilEqual(cluster, primary, late);
    await late.stop();
    await late.start();
    await untilEqual(cluster, primary, late);

    const watching = new AbortController();
    const request = { prefixes: [], keys: ['k'], start: position, hasValues: true };
    const watch = await cluster.clock.until(late.node.watches.open(request, watching.signal));
    // The first event only confirms the position.
    await cluster.clock.until(watch.next(1_000));
    const events = await cluster.clock.until(watch.next(1_000));
    watching.abort(new Error('enough'));
    expect(events.map(({ value }) => String(value))).to.deep.equal([LARGE, 'next']);
    expect(events[0]!.expiresAtMs).to.be.a('number');
    expect((await pair.history({ key: 'k' }, late)).entries[1]).to.include({ type: 'set', value: LARGE });
  });

  for (const source of ['log', 'snapshot']) {
    it(`gets its value from the archived ${source} for history and undo`, async () => {
      const pair = await start(source === 'log' ? {} : { archive: { retentionMs: 140_000 } });
      const { primary } = pair;
      if (source === 'snapshot') await cluster.clock.advance(30_000);
      expect(await kindsOf(primary, PERSIST, TOUCH)).to.equal('renew renew');
      const { expiresAtMs } = engineOf(primary).table.get('k')!;
      const to = pair.now;
      await pair.write(del('k'));
      await pair.outgrowLog();
      await pair.outgrowLog();
      const { entries } = await pair.history({ key: 'k' });
      expect(entries.map((each) => ('value' in each ? each.value : each.type))).to.deep.equal([
        'delete',
        LARGE,
        LARGE,
        LARGE,
      ]);
      await pair.undo({ to });
      expect(engineOf(primary).table.get('k')).to.include({ value: LARGE, expiresAtMs });
    });
  }

  for (const [source, later, expected] of [
    ['the table', [], [LARGE, 'gap']],
    ['a later put', [TOUCH, del('k')], ['delete', LARGE, LARGE, 'gap']],
  ] as const) {
    it(`gets its value for history from ${source} if the archive has lost the first put`, async () => {
      const pair = await start();
      const { objects } = pair.objectStore;
      await cluster.clock.advance(2_000);
      const lost = [...objects.keys()].filter((name) => name.includes('/log/'));
      expect(await kindsOf(pair.primary, TOUCH)).to.equal('renew');
      await pair.outgrowLog();
      for (const operation of later) await pair.write(operation);
      await pair.outgrowLog();
      for (const name of lost) objects.delete(name);
      const { entries } = await pair.history({ key: 'k' });
      expect(entries.map((each) => ('value' in each ? each.value : each.type))).to.deep.equal(expected);
    });
  }

  it('is salvaged with its value, and survives a crash in the rewind', async () => {
    const pair = new ForkedPair();
    const { a, b } = pair;
    ({ cluster } = pair);
    await pair.writeShared();
    await write(a, put('k', LARGE));
    await untilEqual(cluster, a, b);
    cluster.network.partition(a.url, b.url);
    expect(await kindsOf(a, TOUCH)).to.equal('renew');
    await pair.failOver();
    expect([await kindsOf(b, TOUCH), await kindsOf(b, PERSIST)]).to.deep.equal(['put', 'renew']);

    const rewind = a.stores.rewind.bind(a.stores);
    const rewound = Promise.withResolvers<void>();
    a.stores.rewind = async (...args) => {
      a.stores.rewind = rewind;
      rewound.resolve(await rewind(...args));
      await new Promise(() => {});
    };
    cluster.network.heal();
    await cluster.clock.until(rewound.promise);
    a.kill();
    cluster.network.partition(a.url, b.url);
    await a.start();
    await cluster.clock.advance(2_000);
    cluster.network.heal();
    await pair.expectEqual();
    expect(pair.asked).not.to.include('/snapshot');
    expect((await readSalvage(a))[0]!.writes[0]).to.include({ key: 'k', value: LARGE });
  });
});

import { expect } from 'chai';
import { spy, stub } from 'sinon';
import { EpochChanges } from '../../lib/cluster/epochs/epoch-changes.ts';
import { SILENT_LOGGER } from '../../lib/env/observe/logger.ts';
import { randomId } from '../../lib/env/random.ts';
import { promote } from '../cluster/promotion/three-nodes.ts';
import { engineOf } from '../services/past/undo-pair.ts';
import { rejectionOf } from '../env/rejection.ts';
import { executeSingle } from '../support/execute.ts';
import { type Machine, MemoryCluster, handlerOf } from '../support/memory-cluster.ts';
import { checkOf, untilVerdict } from './checks/verdicts.ts';

const VALUE = 'v'.repeat(1_000);
const TOUCH = { kind: 'touch', key: 'k', expiry: { ttlMs: 86_400_000 } } as const;

describe('a cluster that an earlier release has founded', () => {
  /** The followers with these names state write level 6. */
  const older = new Set<string | null>();
  let cluster: MemoryCluster;
  let a: Machine;

  beforeEach(async () => {
    older.clear();
    cluster = new MemoryCluster(1, (node) => (request) => {
      const isOlder = older.has(new URLSearchParams(request.target.split('?')[1]).get('name'));
      const headers = { ...request.headers, ...(isOlder && { 'shiplog-write-level': '6' }) };
      return handlerOf(node)({ ...request, headers });
    });
    // An earlier release gives its first epoch an id without a mark.
    const begin = stub(EpochChanges.prototype, 'commitEpochBegin');
    begin.callsFake(function (this: EpochChanges, kind, epoch, ...rest) {
      begin.restore();
      return this.commitEpochBegin(kind, { ...epoch, id: randomId(cluster.random) }, ...rest);
    });
    a = cluster.machine('a');
    await a.start();
  });
  afterEach(() => cluster.stopAll());

  const finish = (machine: Machine): Promise<void> => cluster.clock.until(machine.node.admin.finishUpgrade());

  async function follow(name: string, upstream: Machine, neverTakesOver = false): Promise<Machine> {
    const machine = cluster.machine(name, { follow: upstream.url, neverTakesOver });
    await machine.start();
    await cluster.clock.advance(2_000);
    return machine;
  }

  async function logsTouchedValue(primary: Machine): Promise<boolean> {
    await cluster.clock.until(primary.put('k', VALUE));
    let bytes = 0;
    const stop = engineOf(primary).committer.onCommitted(([batch]) => (bytes = batch!.payload.length));
    await cluster.clock.until(executeSingle(primary.node.writes, TOUCH, {}));
    stop();
    return bytes > VALUE.length;
  }

  it('keeps its formats, with all checks holding, until the upgrade is finished', async () => {
    await cluster.clock.advance(11 * 60_000);
    expect(await logsTouchedValue(a)).to.equal(true);
    const { formats, checks } = a.node.report.status();
    expect(formats).to.deep.equal({
      allowed: [],
      waiting: ['renewals', 'pages', 'expiryBuckets'],
      olderNodes: [],
    });
    expect(checks.filter(({ verdict }) => verdict !== 'ok')).to.deep.equal([]);
    await finish(a);
    expect(await logsTouchedValue(a)).to.equal(false);
  });

  it('keeps its index of expiry times, however large its table is', async () => {
    stub(engineOf(a).store, 'sizeBytes').returns(2 ** 30);
    await logsTouchedValue(a);
    await cluster.clock.advance(5_000);
    expect(engineOf(a).table.writeLevel).to.equal(2);
  });

  it('tells clients of no new format until the upgrade is finished', async () => {
    expect(a.node.report.allowedFormats()).to.deep.equal([]);
    await finish(a);
    expect(a.node.report.allowedFormats()).to.deep.equal(['renewals', 'pages', 'expiryBuckets']);
  });

  it('stays finished after a crash, on old and new replicas, and after a promotion', async () => {
    const b = await follow('b', a);
    expect(await rejectionOf(finish(b))).to.include({ code: 'not-primary' });
    await finish(a);
    a.kill();
    await a.start();
    await cluster.clock.advance(10_000);
    const late = await follow('late', a);
    for (const { node } of [a, b, late]) {
      expect(node.report.status().formats).to.deep.include({
        allowed: ['renewals', 'pages', 'expiryBuckets'],
        waiting: [],
      });
    }
    await promote(cluster, late);
    expect(await logsTouchedValue(late)).to.equal(false);
  });

  it('refuses to finish while a member is older, even if that member is stopped', async () => {
    older.add('b');
    await (await follow('b', a)).stop();
    expect(await rejectionOf(finish(a))).to.include({ code: 'outdated-member' });
    expect(a.node.report.status().formats).to.deep.include({ allowed: [], olderNodes: ['b'] });
  });

  it('fails a check on both ends of a refused stream, until the follower is upgraded or stopped', async () => {
    older.add('c').add('d');
    const b = await follow('b', a);
    const [c, d] = [await follow('c', b), await follow('d', b)];
    await finish(a);
    expect(await untilVerdict(cluster, c, 'replication', 'failed')).to.include('upgrade this node');
    expect(checkOf(b, 'log-format')!.cause).to.match(/too new for [cd], [cd], where/);
    // A follower that its upstream refuses tries the primary next.
    older.delete('c');
    await untilVerdict(cluster, c, 'replication', 'ok');
    expect(checkOf(a, 'log-format')!.cause).to.include('too new for d, where');
    await d.stop();
    await cluster.clock.advance(60_000);
    for (const each of [a, b]) expect(checkOf(each, 'log-format')).to.include({ verdict: 'ok' });
  });

  it('logs the formats as they begin, on every node', async () => {
    const b = cluster.machine('b', { follow: a.url });
    const info = spy();
    b.logger = { ...SILENT_LOGGER, info };
    await b.start();
    await finish(a);
    await cluster.clock.advance(10_000);
    expect(info.args.filter(([message]) => String(message).startsWith('a format has begun'))).to.deep.equal([
      [
        "a format has begun, which earlier releases can't read",
        { formats: 'renewals, pages, expiryBuckets' },
      ],
    ]);
  });

  it("ends a replica within a program that can't read the log", async () => {
    older.add('embedded');
    const embedded = await follow('embedded', await follow('b', a), true);
    await finish(a);
    await cluster.clock.advance(5_000);
    expect(embedded.node.report.health().ok).to.equal(false);
    expect(await embedded.node.failed).to.include({ code: 'outdated-member' });
  });
});

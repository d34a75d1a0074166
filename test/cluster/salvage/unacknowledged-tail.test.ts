import { expect } from 'chai';
import type { ShiplogError } from '../../../lib/base/errors.ts';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import type { AckLevel } from '../../../lib/protocol/ack-level.ts';
import { executeSingle } from '../../support/execute.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { withoutRoutes } from '../../support/without-routes.ts';
import { generationsOf } from '../bootstrap/forked-pair.ts';
import { promote, stateOf, untilEqual, untilMembers } from '../promotion/three-nodes.ts';
import { quietFilesOf, verdictOf } from './salvage-verdict.ts';

const LIVE = { readyLagMs: 5_000, forwardTimeoutMs: 5_000, queueBytesMax: 1 << 26 };
const STEP = { live: { ...LIVE, ackDefault: 'step', ackMinimum: 'local' } } as const;
const ONE = { live: { ...LIVE, ackDefault: 1, ackMinimum: 'local' } } as const;
const FORCE = { force: true, acceptLoss: 'unknown' } as const;

interface Pair {
  readonly cluster: MemoryCluster;
  readonly a: Machine;
  readonly b: Machine;
}

describe('the tail of an old primary', () => {
  for (const [level, options] of [
    ['step', STEP],
    ['1', ONE],
  ] as const) {
    it(`raises no alert if its writes were still waiting at ack=${level}`, async () => {
      const pair = await settledPair(options);
      const write = await cutOffAndWrite(pair);
      expect(write.outcome).to.equal('waiting');
      await killAndReplace(pair);
      expect(verdictOf(pair.a)).to.equal('quiet');
      expect(quietFilesOf(pair.a).join()).to.include('"key":"tail"');
      expect(pair.a.get('tail')).to.equal(undefined);
      await pair.cluster.stopAll();
    });
  }

  it('raises no alert if its writes timed out while the primary was cut off', async () => {
    const pair = await settledPair(ONE);
    const { cluster, a, b } = pair;
    const write = await cutOffAndWrite(pair);
    await cluster.clock.advance(6_000);
    expect(write.outcome).to.equal('ack-timeout');
    await promote(cluster, b);
    cluster.network.heal();
    await untilEqual(cluster, a, b);
    expect(verdictOf(a)).to.equal('quiet');
    await cluster.stopAll();
  });

  for (const ack of ['local', 'memory'] as const) {
    it(`raises an alert if one write was answered at ack=${ack}, even after a power cut`, async () => {
      const pair = await settledPair(STEP);
      await cutOffAndWrite(pair);
      const write = startWrite(pair.a, 'weak', ack);
      await pair.cluster.clock.advance(1);
      expect(write.outcome).to.equal('answered');
      pair.a.losePower();
      await replace(pair);
      expect(verdictOf(pair.a)).to.equal('alert');
      await pair.cluster.stopAll();
    });
  }

  it('raises an alert if a write at ack=step was answered without a replica', async () => {
    const pair = await settledPair(STEP);
    const write = await cutOffAndWrite(pair);
    await pair.cluster.clock.untilTrue(() => write.outcome === 'answered');
    pair.a.losePower();
    // The network heals only afterwards. The primary's last messages would show the replica that it went on alone.
    expect(await promote(pair.cluster, pair.b)).to.include({ type: 'promoted', kind: 'failover' });
    await replace(pair);
    expect(verdictOf(pair.a)).to.equal('alert');
    await pair.cluster.stopAll();
  });

  for (const ack of ['local', 'step'] as const) {
    it(`is not answered at ack=${ack} without a replica before the disk has forgotten the bound`, async () => {
      let release: (() => void) | undefined;
      let isSlow = false;
      const pair = await settledPair(STEP, {
        delay: async ({ name, path }) => {
          if (!isSlow || name !== 'syncDirectory' || !path.endsWith('/wal')) return;
          await new Promise<void>((resolve) => (release = resolve));
        },
      });
      isSlow = true;
      const write = await cutOffAndWrite(pair, ack);
      await pair.cluster.clock.advance(3_000);
      expect(write.outcome).to.equal('waiting');
      isSlow = false;
      release!();
      await pair.cluster.clock.advance(1);
      expect(write.outcome).to.equal('answered');
      await pair.cluster.stopAll();
    });
  }

  it('raises an alert for a write at ack=local that a slow disk held back for long', async () => {
    const { promise: slowness, resolve } = Promise.withResolvers<void>();
    let isSlow = false;
    const pair = await settledPair(STEP, {
      delay: async ({ name, path }) => {
        if (isSlow && name === 'writeAt' && !path.includes('.json')) await slowness;
      },
    });
    const { cluster, a, b } = pair;
    isSlow = true;
    startWrite(a, 'first');
    await cluster.clock.advance(1);
    const write = startWrite(a, 'weak', 'local');
    await cluster.clock.advance(12_000);
    cluster.network.partition(a.url, b.url);
    resolve();
    await cluster.clock.advance(1);
    expect(write.outcome).to.equal('answered');
    await killAndReplace(pair);
    expect(verdictOf(a)).to.equal('alert');
    await cluster.stopAll();
  });

  it('raises no alert for a write at ack=local that is long past', async () => {
    const pair = await settledPair(STEP);
    startWrite(pair.a, 'weak', 'local');
    await pair.cluster.clock.advance(12_000);
    await cutOffAndWrite(pair);
    await killAndReplace(pair);
    expect(verdictOf(pair.a)).to.equal('quiet');
    await pair.cluster.stopAll();
  });

  it('raises no alert for a write at ack=local from long before the replica came', async () => {
    const cluster = new MemoryCluster();
    const a = cluster.machine('a', STEP);
    await a.start();
    startWrite(a, 'weak', 'local');
    await cluster.clock.advance(12_000);
    const b = cluster.machine('b', { ...STEP, follow: a.url });
    await b.start();
    await cluster.clock.advance(2_000);
    await cutOffAndWrite({ cluster, a, b });
    await killAndReplace({ cluster, a, b });
    expect(verdictOf(a)).to.equal('quiet');
    await cluster.stopAll();
  });

  it('raises an alert after a forced promotion', async () => {
    const pair = await settledPair(ONE);
    const { cluster, a, b } = pair;
    const c = cluster.machine('c', { ...ONE, follow: a.url });
    await c.start();
    await untilMembers(cluster, 3, a, b, c);
    await cluster.clock.advance(2_000);
    const write = await cutOffAndWrite(pair);
    await cluster.clock.untilTrue(() => write.outcome === 'answered', 2_000);
    c.kill();
    a.kill();
    await replace(pair, FORCE);
    expect(verdictOf(a)).to.equal('alert');
    await cluster.stopAll();
  });

  it("raises an alert if the successor's disk was rolled back", async () => {
    const pair = await settledPair(ONE);
    const { cluster, a, b } = pair;
    await b.stop();
    const image = b.image();
    await b.start();
    await cluster.clock.advance(2_000);
    await cluster.clock.until(a.put('tail', 'acknowledged'));
    await cluster.clock.advance(7_000);
    a.kill();
    b.kill();
    b.mount(image);
    await b.start();
    await replace(pair);
    expect(verdictOf(a)).to.equal('alert');
    await cluster.stopAll();
  });

  it('raises an alert if the new primary does not say how it was promoted', async () => {
    const pair = await settledPair(STEP);
    await cutOffAndWrite(pair);
    withoutRoutes(pair.cluster, pair.b, '/peer/epoch', '/peer/rows');
    await killAndReplace(pair);
    expect(verdictOf(pair.a)).to.equal('alert');
    await pair.cluster.stopAll();
  });

  it('leaves no second table behind if it was not acknowledged, even after a snapshot', async () => {
    const pair = await settledPair(STEP);
    await cutOffAndWrite(pair);
    withoutRoutes(pair.cluster, pair.b, '/peer/rows');
    await killAndReplace(pair);
    expect(verdictOf(pair.a)).to.equal('quiet');
    expect(generationsOf(pair.a)).to.deep.equal(['/data/node/gen-000002']);
    await pair.cluster.stopAll();
  });

  it('is kept among the newest 20 that were not acknowledged', async () => {
    const pair = await settledPair(STEP);
    const { a } = pair;
    const directory = '/data/node/salvage/unacknowledged';
    await a.disk.makeDirectory(directory);
    const older = Array.from({ length: 25 }, (_, index) => `1.0000-${index + 1}.ndjson`);
    for (const name of [...older, '1.0000-99.ndjson.tmp']) {
      await (await a.disk.open(`${directory}/${name}`, { mode: 'create' })).close();
    }
    await cutOffAndWrite(pair);
    await killAndReplace(pair);
    expect(await a.disk.list(directory))
      .to.have.lengthOf(20)
      .and.to.include.members(older.slice(-19));
    expect(quietFilesOf(a).join()).to.include('"key":"tail"');
    await pair.cluster.stopAll();
  });
});

async function settledPair(
  options: Partial<NodeOptions>,
  disk: Parameters<MemoryCluster['machine']>[2] = {},
): Promise<Pair> {
  const cluster = new MemoryCluster();
  const a = cluster.machine('a', options, disk);
  await a.start();
  const b = cluster.machine('b', { ...options, follow: a.url });
  await b.start();
  await untilMembers(cluster, 2, a, b);
  await cluster.clock.advance(2_000);
  await a.fill(5);
  await cluster.clock.advance(2_000);
  return { cluster, a, b };
}

function startWrite({ node }: Machine, key: string, ack?: AckLevel): { outcome: string } {
  const write = { outcome: 'waiting' };
  executeSingle(node.writes, { kind: 'put', key, value: 'v' }, {}, ack === undefined ? {} : { ack }).then(
    () => (write.outcome = 'answered'),
    (error: unknown) => (write.outcome = (error as ShiplogError).code),
  );
  return write;
}

async function cutOffAndWrite({ cluster, a, b }: Pair, ack?: AckLevel): Promise<{ outcome: string }> {
  cluster.network.partition(a.url, b.url);
  const write = startWrite(a, 'tail', ack);
  await cluster.clock.advance(50);
  return write;
}

function killAndReplace(pair: Pair): Promise<void> {
  pair.a.kill();
  return replace(pair);
}

/** Promotes `b` in place of `a`, which is down, and brings `a` back. */
async function replace({ cluster, a, b }: Pair, options = {}): Promise<void> {
  cluster.network.heal();
  await cluster.clock.advance(4_000);
  expect(await promote(cluster, b, options)).to.include({ type: 'promoted' });
  await a.start();
  await untilEqual(cluster, a, b);
  expect(stateOf(a)).to.equal('following');
}

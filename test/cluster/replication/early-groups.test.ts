import { expect } from 'chai';
import { stub } from 'sinon';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import type { NodeOptions } from '../../../lib/node/node-options.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import type { DiskCall } from '../../support/memory-disk.ts';
import { ArbitratedCluster, writing } from '../auto-failover/arbitrated-cluster.ts';

const KEY = 'the-unsynced-key';
const SOUND_DISK = { delay: () => Promise.resolve(), intercept: () => undefined };

interface Setting {
  readonly primary?: Partial<NodeOptions>;
  readonly replica?: Partial<NodeOptions>;
  /** If true, the primary's disk refuses the write in the end. */
  readonly isFull?: boolean;
  readonly key?: string;
}

/** Starts a pair, and begins a write that hangs on the primary's disk until `finishSync` is called. */
async function duringSync({ primary, replica, isFull = false, key = KEY }: Setting = {}) {
  const cluster = new ArbitratedCluster();
  const hang = Promise.withResolvers<void>();
  const isStruck = ({ data }: DiskCall): boolean => data?.includes(KEY) === true;
  const options = { segmentBytes: 8_192, failoverAfterMs: 5_000, restartGraceMs: 1_000 };
  const a = cluster.member(
    'a',
    { ...options, ...primary },
    {
      delay: (call) => (isStruck(call) ? hang.promise : Promise.resolve()),
      intercept: (call) => (isFull && isStruck(call) ? { kind: 'error', code: 'ENOSPC' } : undefined),
    },
  );
  const b = cluster.member('b', { ...options, follow: a.url, ...replica });
  await a.start();
  await b.start();
  await cluster.until(
    () => b.node.report.status().inStep && cluster.arbiter.stored != null && cluster.isHolder(b),
  );
  await cluster.clock.advance(1_500);
  await cluster.expectWritten(a, 'first');
  await cluster.expectWritten(a, 'second');
  await cluster.clock.advance(50);
  const answer = writing(a, key);
  await cluster.clock.advance(50);
  const finishSync = (): typeof answer => {
    hang.resolve();
    return cluster.clock.until(answer);
  };
  return { cluster, a, b, finishSync };
}

function hasLogged({ disk }: Machine): boolean {
  const directories = disk.directories('/data/node').filter((path) => path.endsWith('/wal'));
  return directories.some((path) => [...disk.contents(path).values()].some((bytes) => bytes.includes(KEY)));
}

function storedIdentity({ disk }: Machine): string {
  return disk.contents('/data/node').get('node.json')!.toString();
}

function epochOf({ node }: Machine): number | undefined {
  return node.report.status().epoch?.number;
}

describe('a group that the primary is still syncing', () => {
  it('is stored by a holder, which shows it once the write is answered and not before the sync', async () => {
    const { a, b, finishSync } = await duringSync();
    expect(hasLogged(b)).to.equal(true);
    expect(b.get(KEY)).to.equal(undefined);
    expect(b.node.report.status().positions.durable).to.equal(a.node.report.status().positions.durable);
    expect(await finishSync()).to.include({ outcome: 'written', ack: 1 });
    expect(b.get(KEY)).to.equal(KEY);
  });

  const exceptions: Record<string, Setting> = {
    'the primary has turned that off': { primary: { streamEarly: false } },
    'the replica does not ask for it': { replica: { streamEarly: false } },
    'the replica would not take over': { replica: { failoverPriority: 0 } },
  };
  for (const [reason, setting] of Object.entries(exceptions)) {
    it(`is not sent if ${reason}`, async () => {
      const { b, finishSync } = await duringSync(setting);
      expect(hasLogged(b)).to.equal(false);
      expect(await finishSync()).to.include({ outcome: 'written', ack: 1 });
    });
  }

  it('is not sent if it makes the file grow, so that a full disk still refuses it', async () => {
    const { cluster, a, b, finishSync } = await duringSync({ isFull: true, key: KEY.padEnd(600, '.') });
    expect(hasLogged(b)).to.equal(false);
    expect(await finishSync()).to.equal('disk-full');
    await cluster.expectWritten(a, 'next');
  });

  it('ends the primary if its disk refuses the group after it was sent', async () => {
    const { a, finishSync } = await duringSync({ isFull: true });
    expect(await finishSync()).to.equal('outcome-unknown');
    expect(await a.node.failed).to.include({ code: 'log-poisoned' });
  });

  it('does not fence the primary when a restarted replica reports it', async () => {
    const { cluster, a, b, finishSync } = await duringSync();
    b.kill();
    await b.start();
    await cluster.clock.advance(1_500);
    expect(b.node.step.isSure).to.equal(false);
    await finishSync();
    await cluster.untilHealed(a, b);
    expect(epochOf(a)).to.equal(1);
  });

  it('is dropped by a replica that takes over from a hung primary', async () => {
    const { cluster, b } = await duringSync();
    await cluster.untilWritesAreBack(b);
    expect([b.get('second'), hasLogged(b)]).to.deep.equal(['second', false]);
  });
});

describe('a primary that has streamed early', () => {
  it('keeps its epoch after a crash if the replica has seen the stream end', async () => {
    const { cluster, a, b } = await duringSync();
    a.kill(SOUND_DISK);
    await cluster.clock.advance(50);
    await a.start();
    await cluster.untilWritesAreBack(a);
    expect([epochOf(a), hasLogged(b)]).to.deep.equal([1, false]);
  });

  it('opens a new epoch if the replica is away, also after a clean stop in between', async () => {
    const { cluster, a, b } = await duringSync();
    b.losePower();
    a.losePower(SOUND_DISK);
    await a.start();
    await a.stop();
    await a.start();
    await cluster.untilWritesAreBack(a);
    expect(epochOf(a)).to.equal(2);
    await b.start();
    await cluster.untilHealed(a, b);
    expect(b.get(KEY)).to.equal(undefined);
  });

  it('does not go on in its epoch while the replica still has the old stream open', async () => {
    const { cluster, a, b } = await duringSync();
    // No reset of its connections reaches the replica.
    stub(cluster.network, 'cut');
    a.losePower(SOUND_DISK);
    await cluster.clock.advance(3_500);
    await a.start();
    await cluster.untilWritesAreBack(a, b);
    expect(cluster.primaries).to.deep.equal(['a']);
    expect(epochOf(a)).to.equal(2);
  });

  it('goes on beside a replica that streams under a new id, after both were copied to new disks', async () => {
    const { cluster, a, b, finishSync } = await duringSync();
    await finishSync();
    for (const machine of [a, b]) machine.losePower(SOUND_DISK);
    for (const machine of [a, b]) machine.mount(machine.image(), { fileMark: 'copy' });
    await a.start();
    await b.start();
    expect(await cluster.untilWritesAreBack(a)).to.be.below(10_000);
    expect(a.get(KEY)).to.equal(KEY);
  });

  it('waits for an operator if it starts without its arbiter and its replica after a crash', async () => {
    const { a, b } = await duringSync();
    b.kill();
    a.losePower(SOUND_DISK);
    await a.start({ arbiter: undefined });
    expect(a.node.report.status().state).to.equal('fenced');
  });

  it('keeps its mark until it has stopped cleanly', async () => {
    const { a, finishSync } = await duringSync();
    expect(storedIdentity(a)).to.contain('earlyEpochId');
    await finishSync();
    await a.stop();
    expect(storedIdentity(a)).to.contain('"fence": null').and.not.to.contain('earlyEpochId');
  });
});

describe('a pair that has lost power while only the replica had a group', () => {
  async function afterBlackout() {
    const { cluster, a, b } = await duringSync();
    b.losePower();
    a.losePower(SOUND_DISK);
    const errors: string[] = [];
    a.logger = { ...SILENT_LOGGER, error: (message) => void errors.push(message) };
    return { cluster, a, b, errors };
  }

  it('goes on with that group, and logs no error', async () => {
    const { cluster, a, b, errors } = await afterBlackout();
    await b.start();
    await a.start();
    await cluster.untilWritesAreBack(a);
    await cluster.untilHealed(a, b);
    expect([a.get(KEY), b.get(KEY), epochOf(a)]).to.deep.equal([KEY, KEY, 1]);
    expect(errors).to.deep.equal([]);
  });

  for (const first of ['primary', 'replica']) {
    it(`goes on while the arbiter stays away, if the ${first} starts first`, async () => {
      const { cluster, a, b } = await afterBlackout();
      cluster.arbiter.fault = 'silent';
      for (const machine of first === 'primary' ? [a, b] : [b, a]) {
        await machine.start();
        await cluster.clock.advance(3_000);
      }
      await cluster.untilWritesAreBack(a);
      expect([a.get(KEY), b.get('after')]).to.deep.equal([KEY, 'after']);
    });
  }

  it('goes on after both data directories were copied to new disks', async () => {
    const { cluster, a, b } = await afterBlackout();
    for (const machine of [a, b]) machine.mount(machine.image(), { fileMark: 'copy' });
    await a.start();
    await b.start();
    await cluster.untilWritesAreBack(a);
    await cluster.untilHealed(a, b);
    expect([a.get(KEY), b.get(KEY)]).to.deep.equal([KEY, KEY]);
  });

  it("leaves the role to the replica if the primary's disk has no room for the group", async () => {
    const { cluster, a, b } = await afterBlackout();
    const intercept = ({ data }: DiskCall) =>
      data?.includes(KEY) === true ? ({ kind: 'error', code: 'ENOSPC' } as const) : undefined;
    a.mount(a.image(), { intercept });
    await b.start();
    await a.start();
    await cluster.until(() => b.node.role === 'primary');
    expect(b.get(KEY)).to.equal(KEY);
  });
});

describe('a primary that has streamed early, and returns on an older disk', () => {
  async function rolledBack(disturb: (cluster: ArbitratedCluster, a: Machine, b: Machine) => Promise<void>) {
    const { cluster, a, b, finishSync } = await duringSync();
    await finishSync();
    a.kill(SOUND_DISK);
    const image = a.image();
    await a.start();
    await cluster.untilHealed(a, b);
    await disturb(cluster, a, b);
    b.losePower();
    a.losePower();
    a.mount(image);
    await b.start();
    await a.start();
    await cluster.clock.advance(1_000);
    return a.node.report.status().state;
  }

  it('is fenced if the replica has more than one group', async () => {
    const state = await rolledBack(async (cluster, a) => {
      for (const key of ['one', 'two']) {
        await cluster.expectWritten(a, key);
        await cluster.clock.advance(10);
      }
    });
    expect(state).to.equal('fenced');
  });

  it('is fenced if the replica with one more group is no holder any more', async () => {
    const state = await rolledBack(async (cluster, a, b) => {
      await cluster.expectWritten(a, 'one');
      cluster.isolate(b);
      await cluster.expectWritten(a, 'alone');
      cluster.heal();
    });
    expect(state).to.equal('fenced');
  });
});

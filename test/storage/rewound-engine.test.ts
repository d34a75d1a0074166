/** The steps of a rewind on a real disk with SQLite. cluster/bootstrap/rewind.test.ts has the whole nodes. */
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Disk } from '../../lib/env/disk/disk.ts';
import { RealDisk } from '../../lib/env/disk/real-disk.ts';
import { SILENT_LOGGER } from '../../lib/env/observe/logger.ts';
import { RealRandom } from '../../lib/env/real-environment.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { EpochHistory } from '../../lib/protocol/epoch-history.ts';
import type { Operation } from '../../lib/protocol/operation.ts';
import { type Generation, generationNamed } from '../../lib/storage/directory/data-directory.ts';
import { RewindDirectory } from '../../lib/storage/directory/rewind-directory.ts';
import { Engine } from '../../lib/storage/engine.ts';
import { sqliteStores } from '../../lib/storage/store-provider.ts';
import { ClusterTime } from '../../lib/storage/table/expiry/cluster-time.ts';
import type { TableRewind } from '../../lib/storage/table/store.ts';
import { verifyGeneration } from '../../lib/storage/verify/directory-verification.ts';
import { type LogCut, commitSplice, findCut, finishSplice } from '../../lib/storage/wal/log-splice.ts';
import { Wal, frameOf } from '../../lib/storage/wal/wal.ts';
import { makeTemporaryDirectory } from '../env/temporary-directory.ts';
import { answer, del, put, row, testEpoch } from '../support/log-writer.ts';
import { noMetrics } from '../support/no-metrics.ts';

const CLUSTER_ID = 'c'.repeat(32);
const BASE = { lsn: 0, chain: 0 };
const DEADLINE_MS = 4_000_000_000_000;
const FORK_LSN = 5;
const LONG = 'v'.repeat(600);
const disk = new RealDisk();
const clock = new RealClock();
const PARTS = {
  clock,
  random: new RealRandom(),
  logger: SILENT_LOGGER,
  metrics: noMetrics(),
  segmentBytes: 512,
};

const OLD_STATE = {
  rows: [row('tail', 6), undefined, row(LONG, 8), row(LONG, 9)],
  answers: [5, 10],
  epochs: 1,
};
const NEW_STATE = {
  rows: [row('shared', 2, DEADLINE_MS), row('shared', 3), row('primary', 8), undefined],
  answers: [5, undefined],
  epochs: 2,
};

describe('an engine whose data is rewound', () => {
  let room: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  /** A closed generation with a tail, and the primary's log beside it. */
  let template: Generation;
  let cut: LogCut;
  let rewind: TableRewind;
  let copyCount = 0;

  before(async () => {
    room = await makeTemporaryDirectory();
    template = generationNamed(room.path, 'gen-000001');
    await disk.makeDirectory(template.walDirectory);
    await sqliteStores().create(template.databasePath, CLUSTER_ID);
    const engine = await openEngine(template);
    await beginEpoch(engine.wal, 1, (sources) => engine.committer.commit(sources));
    for (const operations of [
      [
        put('overwritten', 'shared', DEADLINE_MS),
        put('deleted', 'shared'),
        put('both', 'shared'),
        answer('1'),
      ],
      [put('overwritten', 'tail'), del('deleted'), put('both', LONG)],
      [put('created', LONG), answer('2')],
    ]) {
      await engine.committer.commit([frameOf(operations, { epoch: testEpoch(1), wallMs: 1 })]);
    }
    cut = (await findCut(disk, engine.wal, FORK_LSN))!;
    rewind = {
      point: cut.point,
      history: engine.history.through(FORK_LSN),
      keys: ['overwritten', 'deleted', 'both', 'created'],
      rows: [
        { key: 'overwritten', ...row('shared', 2, DEADLINE_MS) },
        { key: 'deleted', ...row('shared', 3) },
      ],
    };
    await engine.close();
    await stagePrimaryLog(template, rewind);
  });
  after(() => room.remove());

  async function copyOf({ directory }: Generation): Promise<Generation> {
    copyCount += 1;
    const copy = generationNamed(join(room.path, String(copyCount)), 'gen-000001');
    await cp(directory, copy.directory, { recursive: true });
    return copy;
  }

  it('has the old or the new state, and passes verification, whichever step was the last (slow)', async () => {
    const rewound = await copyOf(template);
    await sqliteStores().rewind(rewound.databasePath, rewind);
    const states = [await stateOf(await copyOf(template))];
    for (let count = 1, isDone = false; !isDone; count += 1) {
      const generation = await copyOf(rewound);
      const failing = diskThatEndsAt(count);
      try {
        const { walDirectory: directory } = generation;
        await commitSplice(failing, {
          directory,
          stagedDirectory: new RewindDirectory(disk, generation).path,
          cut,
        });
        await finishSplice(failing, directory);
        isDone = true;
      } catch (error) {
        expect(error).to.equal(ENDED);
      }
      states.push(await stateOf(generation));
    }
    const oldCount = states.findIndex(({ epochs }) => epochs === 2);
    expect(oldCount).to.be.within(3, states.length - 3);
    expect(states).to.deep.equal(states.map((_, index) => (index < oldCount ? OLD_STATE : NEW_STATE)));
  });

  it('leaves a table alone that has not gone beyond the fork', async () => {
    const generation = await copyOf(template);
    await sqliteStores().rewind(generation.databasePath, { ...rewind, point: { lsn: 10, chain: 0 } });
    expect(await stateOf(generation)).to.deep.equal(OLD_STATE);
  });
});

const ENDED = new Error('the process has ended');

/** Returns a disk that refuses its `count`th change of a name or opening for writing. */
function diskThatEndsAt(count: number): Disk {
  let left = count;
  const step = <Result>(call: () => Promise<Result>): Promise<Result> =>
    (left -= 1) === 0 ? Promise.reject(ENDED) : call();
  const changes: Pick<Disk, 'rename' | 'remove' | 'open'> = {
    rename: (from, to) => step(() => disk.rename(from, to)),
    remove: (path) => step(() => disk.remove(path)),
    open: (path, options) =>
      options.mode === 'write' ? step(() => disk.open(path, options)) : disk.open(path, options),
  };
  return Object.assign(new RealDisk(), changes);
}

async function stagePrimaryLog(generation: Generation, { point, history }: TableRewind): Promise<void> {
  const staging = new RewindDirectory(disk, generation);
  await staging.create();
  const log = { directory: staging.path, clusterId: CLUSTER_ID, base: point, applied: { ...point, history } };
  const wal = await Wal.open({ ...PARTS, disk, ...log });
  await beginEpoch(wal, 2, (sources) => wal.append(sources));
  for (const operation of [put('other', LONG), put('both', 'primary')]) {
    await wal.append([frameOf([operation], { epoch: testEpoch(2), wallMs: 2 })]);
  }
  await wal.close();
}

async function beginEpoch({ end, history }: Wal, number: number, append: Wal['append']): Promise<void> {
  const epoch = testEpoch(number);
  const begin: Operation = {
    kind: 'epoch-begin',
    begin: number === 1 ? 'first' : 'failover',
    epoch,
    parent: history.current === undefined ? null : testEpoch(history.current.number),
    parentEnd: end,
    acceptedLoss: 0,
  };
  await append([frameOf([begin], { epoch, wallMs: number })]);
}

function openEngine(generation: Generation): Promise<Engine> {
  return Engine.open({
    node: {
      ...PARTS,
      environment: { ...PARTS, disk },
      stores: sqliteStores(),
      cacheBytes: 0,
      checkpointOperations: 1_000,
      checkpointIntervalMs: 60_000,
      scrubIntervalMs: 0,
      retention: { bytesMin: 1 << 20, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 },
    },
    current: { generation, clusterId: CLUSTER_ID, base: BASE, history: EpochHistory.EMPTY, kept: [] },
    time: new ClusterTime({ clock, leads: () => false, clockAheadMs: undefined }),
    logNeeds: () => ({ neededAfterLsn: 0, readAfterLsn: null }),
    freeBytes: () => Promise.resolve(Infinity),
    keepsLog: () => true,
    isEnding: () => false,
    onFailed: (error) => expect.fail(String(error)),
    onApplied: () => {},
  });
}

/** Opens the generation, and returns what SQLite itself holds at that moment. */
async function stateOf(generation: Generation) {
  const engine = await openEngine(generation);
  const { store } = engine;
  const state = {
    rows: ['overwritten', 'deleted', 'both', 'created'].map((key) => store.get(key)),
    answers: ['1', '2'].map((id) => store.idempotencyRecordOf(Buffer.from(id.repeat(32), 'hex'))?.lsn),
    epochs: store.applied.history.epochs.length,
  };
  await engine.close();
  const { findings } = await verifyGeneration({ disk }, { ...generation, clusterId: CLUSTER_ID, base: BASE });
  expect(findings).to.deep.equal([]);
  return state;
}

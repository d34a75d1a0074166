/** The operator does all tasks in a random order, and then again, while the site uses the same keys. */
import { untilHealed } from '../../rig/arbitrated-cluster.ts';
import { churn } from '../pages/churn.ts';
import { newEntries, useEntries } from '../site/entries.ts';
import type { Lane } from '../site/lane.ts';
import { QUOTAS, writeTokenFiles } from '../tokens.ts';
import { exportAndImport, restoreArchive, restoreSnapshot, verifyArchive } from './backup-tasks.ts';
import {
  type Desk,
  type Mark,
  OPERATED_DATABASE,
  OPERATED_LEDGERS,
  type Premises,
  takeMark,
} from './desk.ts';
import {
  countOnce,
  deleteRange,
  listKeys,
  readPast,
  salvage,
  touchAndDelete,
  undoToMark,
  writeKey,
} from './key-tasks.ts';
import { Shell } from './shell.ts';

type Task = (desk: Desk) => Promise<void>;

/** An import has only a moment in which a writer can cross it, so it comes more often. */
const TASKS: readonly Task[] = [
  ...Array.from({ length: 4 }, () => exportAndImport),
  writeKey,
  touchAndDelete,
  countOnce,
  listKeys,
  readPast,
  deleteRange,
  undoToMark,
  (desk) => desk.diskTurns.take(() => salvage(desk)),
  restoreSnapshot,
  restoreArchive,
  verifyArchive,
  compareNodes,
  promote,
  reload,
];
const PAUSE_MS_MAX = 1_000;
const MARKS_MAX = 8;
/** The operator repeats a task in which a command has failed. */
const ATTEMPTS_MAX = 3;

export async function operate(lane: Lane, premises: Premises): Promise<void> {
  const entries = newEntries({ isEvictable: false });
  const desk = {
    ...lane,
    ...premises,
    shell: new Shell(lane, premises.workbench, premises.adminTokenFile),
    clients: lane.connect(OPERATED_DATABASE),
    registers: entries.map(({ register }) => register),
    text: entries.find(({ shape }) => shape === 'string')!.register,
  };
  // The order has a generator of its own, so that timing can't change what a seed chooses.
  const order = lane.random.fork();
  const left: Task[] = [];
  let marks: readonly Mark[] = [];
  await Promise.all([
    useEntries(lane, OPERATED_DATABASE, entries),
    churn(lane, OPERATED_DATABASE, OPERATED_LEDGERS),
    lane.repeat(PAUSE_MS_MAX, async () => {
      if (left.length === 0) left.push(...TASKS);
      const [task] = left.splice(order.below(left.length), 1);
      for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
        const { failureCount } = desk.shell;
        marks = [...marks, await takeMark(lane)].slice(-MARKS_MAX);
        await task!({ ...desk, marks });
        if (desk.shell.failureCount === failureCount) break;
      }
    }),
  ]);
}

async function compareNodes({ shell, nodeUrls }: Desk): Promise<void> {
  await shell.run('verify', nodeUrls);
}

function promote({ shell, cluster, turns }: Desk): Promise<void> {
  return turns.take(async () => {
    const primary = await untilHealed(cluster);
    await shell.run('promote', [cluster.seats.find((seat) => seat !== primary)!.url, '--yes']);
  });
}

/** Changes the quota, and has the nodes and the gateways of this checkout read their files again. */
function reload({ cluster, turns, workbench, random, gateways, tally }: Desk): Promise<void> {
  return turns.take(async () => {
    await untilHealed(cluster);
    writeTokenFiles(workbench, random.pick(QUOTAS));
    for (const seat of cluster.seats) process.kill(seat.process.pid, 'SIGHUP');
    for (const { server } of [...gateways.current, gateways.tenant]) server.signal('SIGHUP');
    tally.count('reloads');
  });
}

/**
 * A disk with bad moments. In each round one system call of a node under load fails or takes long, and after
 * that one of its next start: the first of its kind in one start, the second in another, until a start has no
 * more of them.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';

import type { SeededRandom } from '../../../support/seeded-random.ts';
import { type ExpectedEnd, Tally, aftermathOf, endOf, startOf } from '../checks/aftermath.ts';
import { type CallFault, CallInjection, databaseFilesOf } from '../faults/call-fault.ts';
import type { TortureCluster } from '../rig/cluster.ts';
import { EARLY_IO_ERRORS } from '../early/early-disk-errors.ts';
import { withEarlyRounds } from '../early/early-rows.ts';
import { faultRow } from '../runner/fault-row.ts';
import { logDirectoryOf } from '../checks/final-check.ts';
import type { NodeProcess } from '../../../support/node-process.ts';
import type { Workbench } from '../rig/workbench.ts';

interface Target extends Omit<CallFault, 'nth'> {
  /** The files whose calls count: those of SQLite, or all others, of which the log has most. */
  readonly of: 'log' | 'database';
}

/**
 * In turn, and the n-th call in turn, too. Segments and checkpoints begin only now and then: of their calls,
 * one of the first is struck.
 */
const UNDER_LOAD: readonly (Target & { readonly nthMax: number })[] = [
  { of: 'log', calls: 'sync', effect: 'error', nthMax: 8 },
  { of: 'database', calls: 'write', effect: 'error', nthMax: 8 },
  { of: 'log', calls: 'open', effect: 'error', nthMax: 3 },
  { of: 'log', calls: 'sync', effect: 'delay', nthMax: 8 },
  { of: 'log', calls: 'write', effect: 'error', nthMax: 8 },
  { of: 'database', calls: 'sync', effect: 'error', nthMax: 2 },
  { of: 'log', calls: 'rename', effect: 'error', nthMax: 3 },
  { of: 'database', calls: 'sync', effect: 'delay', nthMax: 2 },
  { of: 'log', calls: 'open', effect: 'delay', nthMax: 3 },
  { of: 'database', calls: 'write', effect: 'delay', nthMax: 8 },
  { of: 'log', calls: 'rename', effect: 'delay', nthMax: 3 },
];
const AT_START: readonly Pick<Target, 'of' | 'calls'>[] = [
  { of: 'log', calls: 'read' },
  { of: 'database', calls: 'sync' },
  { of: 'log', calls: 'open' },
  { of: 'database', calls: 'write' },
  { of: 'log', calls: 'sync' },
  { of: 'database', calls: 'read' },
  { of: 'log', calls: 'write' },
  { of: 'database', calls: 'open' },
  { of: 'log', calls: 'rename' },
];
/** Where the sweeps begin, so that a few rounds see more than the first calls of a start. */
const FIRST_MAX = 8;
/** The pages of a database are many and alike. */
const DATABASE_CALLS_MAX = 16;
const STRIKE_TIMEOUT_MS = 30_000;

/** The disk failed, or the database could not be read or written. */
const ENDS_UNDER_LOAD: ExpectedEnd = { exitCodes: [67, 71], reason: /EIO|disk I\/O error/ };
/**
 * A page of SQLite's index that can't be written looks like a full disk to it, one that can't be read like a
 * damaged file.
 */
const ENDS_AT_START: ExpectedEnd = { exitCodes: [67, 71, 74], reason: /EIO|disk I\/O error|SQLITE_/ };

export const ioError = withEarlyRounds(
  EARLY_IO_ERRORS,
  faultRow({
    name: 'io-error',
    summary:
      'the n-th sync, write, open or rename of a node fails or takes long, then one call of its next start',
    requirements: ['strace', 'root'],
    rounds: { full: 150, release: 15, short: 3 },
    isOneCluster: true,
    fault: ({ random, workbench }) => {
      const offset = random.below(UNDER_LOAD.length);
      const starts = new FaultyStarts(random, workbench);
      const aftermaths = new Tally();
      return {
        // strace counts for each thread: with one for all files, the n-th call of the log is the only one that
        // fails.
        within: (environment) => ({ ...environment, UV_THREADPOOL_SIZE: '1' }),
        writersGoOn: false,
        strike: async ({ primary }, round, load) => {
          const { of, calls, effect, nthMax } = UNDER_LOAD[(round + offset) % UNDER_LOAD.length]!;
          const fault = { calls, effect, nth: 1 + ((round - 1) % nthMax) };
          const injection = await CallInjection.attach(
            primary.pid,
            fault,
            of === 'log' ? [] : databaseFilesOf(primary.dataDirectory),
            workbench,
          );
          await injection.struck(STRIKE_TIMEOUT_MS);
          await injection.detach();
          // What a failed sync has lost does not come back, although the next one succeeds.
          const mustEnd = effect === 'error' && calls === 'sync';
          const aftermath = await (mustEnd
            ? endOf(primary, ENDS_UNDER_LOAD)
            : aftermathOf(primary, load, ENDS_UNDER_LOAD));
          aftermaths.add(`${calls} of the ${of}, ${effect}: ${aftermath}`);
          if (primary.isRunning) await primary.kill();
          return 'primary';
        },
        repair: async (cluster) => {
          await starts.next(cluster);
          await cluster.spawnPrimary().ready();
        },
        notes: () => [`under load: ${aftermaths.text}`, ...starts.notes()],
      };
    },
  }),
);

/** Goes through all calls that a start makes on the files of the node, a fault for each start. */
class FaultyStarts {
  readonly #workbench: Workbench;
  readonly #sweeps: readonly Sweep[];
  readonly #aftermaths = new Tally();
  #count = 0;

  constructor(random: SeededRandom, workbench: Workbench) {
    this.#workbench = workbench;
    this.#sweeps = AT_START.map((target) => new Sweep(target, 1 + random.below(FIRST_MAX)));
    this.#count = random.below(AT_START.length);
  }

  async next(cluster: TortureCluster): Promise<void> {
    const unfinished = this.#sweeps.filter(({ isOver }) => !isOver);
    const sweep = unfinished[this.#count % unfinished.length];
    if (sweep === undefined) return;
    this.#count += 1;
    const { launcher, injection } = CallInjection.prepare(
      sweep.fault,
      filesOf(cluster.primary, sweep.target.of),
      this.#workbench,
    );
    const node = cluster.spawnPrimary(launcher);
    const aftermath = await startOf(node, ENDS_AT_START);
    if (node.isRunning) await node.kill();
    const wasStruck = injection.hits.length > 0;
    if (!wasStruck && aftermath !== 'goes on') {
      throw new Error(`a start whose calls all succeeded ended with ${aftermath}`);
    }
    if (wasStruck) this.#aftermaths.add(`${sweep.name}: ${aftermath}`);
    sweep.note(wasStruck);
  }

  notes(): readonly string[] {
    const finished = this.#sweeps.filter(({ isOver }) => isOver).map(({ name }) => name);
    return [
      `at a start: ${this.#aftermaths.text}`,
      `of a start, each has failed once: ${finished.join(', ') || 'none yet'}`,
    ];
  }
}

/** From the first to the last call of one kind, beginning somewhere among the first. */
class Sweep {
  readonly target: (typeof AT_START)[number];
  readonly #first: number;
  #nth: number;
  #hasBegunAgain: boolean;
  isOver = false;

  constructor(target: (typeof AT_START)[number], first: number) {
    this.target = target;
    this.#first = first;
    this.#nth = first;
    this.#hasBegunAgain = first === 1;
  }

  get name(): string {
    return `${this.target.calls} of the ${this.target.of}`;
  }

  get fault(): CallFault {
    return { calls: this.target.calls, effect: 'error', nth: this.#nth };
  }

  /** @param wasStruck false where a start had fewer calls than that. */
  note(wasStruck: boolean): void {
    const isLast = !wasStruck || (this.target.of === 'database' && this.#nth === DATABASE_CALLS_MAX);
    this.#nth = isLast ? 1 : this.#nth + 1;
    this.isOver = this.#hasBegunAgain && (isLast || this.#nth === this.#first);
    this.#hasBegunAgain ||= isLast;
  }
}

/** Those that are there, and those that a start makes. */
function filesOf(node: NodeProcess, of: Target['of']): readonly string[] {
  const { dataDirectory } = node;
  const database = databaseFilesOf(dataDirectory);
  if (of === 'database') return database;
  const present = readdirSync(dataDirectory, { recursive: true, encoding: 'utf8' }).map((name) =>
    join(dataDirectory, name),
  );
  const made = [
    join(dataDirectory, 'node.json.tmp'),
    join(dataDirectory, 'members.json.tmp'),
    join(logDirectoryOf(dataDirectory), 'next.spare'),
  ];
  // Two segments stand for all. And a lock file that it can't read is one of somebody else to SQLite.
  const segments = present.filter((path) => path.endsWith('.wal')).toSorted();
  const others = [...database, ...segments.slice(0, -2), join(dataDirectory, 'lock')];
  return [dataDirectory, ...new Set([...present, ...made])].filter((path) => !others.includes(path));
}

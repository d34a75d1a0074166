import type { Requirement } from '../../../support/requires.ts';
import type { Fault } from '../runner/campaign.ts';
import { clock } from './clock-jump.ts';
import { damage } from './damage.ts';
import { diskFull } from './disk-full.ts';
import { type FaultRow, faultRow } from '../runner/fault-row.ts';
import { killPrimary } from './kill-primary.ts';
import { killRecovery } from './kill-recovery.ts';
import { killReplica } from './kill-replica.ts';
import { networkBytes } from './network-bytes.ts';
import { pause } from './pause.ts';
import { powerCut } from './power-cut.ts';
import { readOnly } from './read-only.ts';
import { shortWrite } from './short-write.ts';
import { slowDisk } from './slow-disk.ts';
import { slowReader } from './slow-reader.ts';
import { tooManyFiles } from './too-many-files.ts';

/** How often each of them strikes. What takes turns within a row begins with the first one. */
const STRIKES: readonly (readonly [FaultRow, number])[] = [
  [killPrimary, 1],
  // Early: what the primary has said by then counts.
  [shortWrite, 1],
  [networkBytes, 4],
  [powerCut, 4],
  [pause, 2],
  [diskFull, 2],
  [killReplica, 1],
  [readOnly, 2],
  [slowReader, 1],
  [clock, 1],
  [killRecovery, 1],
  [slowDisk, 1],
  [tooManyFiles, 1],
  // Last: it may make the replica begin anew, which no other fault may.
  [damage, 1],
];
const ROUNDS = STRIKES.reduce((sum, [, strikes]) => sum + strikes, 0);
/** To judge both tables takes as long as most strikes. */
const TABLES_EVERY = 6;

/** In CI, a cluster for each fault would take most of the time to start and to judge. */
export const inTurn = faultRow({
  name: 'in-turn',
  summary: `one cluster meets the faults of ${STRIKES.length} rows, one after the other`,
  requirements: [...new Set(STRIKES.flatMap(([{ requirements }]): readonly Requirement[] => requirements))],
  rounds: { full: ROUNDS, release: ROUNDS, short: ROUNDS },
  judgesTime: true,
  isOneCluster: true,
  fileSystem: 'ext4',
  fault: (context) => {
    const faults = STRIKES.map(([row, rounds]) => ({
      name: row.name,
      rounds,
      ...row.fault({ ...context, firstRound: 1, rounds }),
    }));
    const turns = faults.flatMap((fault) =>
      Array.from({ length: fault.rounds }, (_, index) => ({ fault, round: index + 1 })),
    );
    let now = turns[0]!;
    const makePlaces = faults.map((fault) => fault.makePlaces).find((make) => make !== undefined);
    return {
      ...(makePlaces !== undefined && { makePlaces }),
      // Before the last fault, too, which may replace the replica's.
      areTablesDue: (round) => round % TABLES_EVERY === 0 || round === ROUNDS - 1,
      within: (environment) =>
        faults.reduce((variables, { within }) => within?.(variables) ?? variables, environment),
      get writersGoOn() {
        return now.fault.writersGoOn;
      },
      strike: async (cluster, round, load) => {
        now = turns[(round - 1) % turns.length]!;
        return now.fault.strike(cluster, now.round, load);
      },
      repair: (cluster, load) => now.fault.repair(cluster, load),
      notes: () => faults.flatMap(({ name, notes }) => notes?.().map((note) => `${name}: ${note}`) ?? []),
      close: async () => {
        for (const { close } of faults) await close?.();
      },
    } satisfies Fault;
  },
});

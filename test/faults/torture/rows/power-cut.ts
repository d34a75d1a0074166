import type { Requirement } from '../../../support/requires.ts';
import { Tally } from '../checks/aftermath.ts';
import { type CallKind, CallInjection, databaseFilesOf } from '../faults/call-fault.ts';
import type { Fault } from '../runner/campaign.ts';
import type { TortureCluster } from '../rig/cluster.ts';
import { EARLY_CUTS } from '../early/early-cuts.ts';
import { withEarlyRounds } from '../early/early-rows.ts';
import { type FaultContext, faultRow } from '../runner/fault-row.ts';
import type { NodeProcess } from '../../../support/node-process.ts';
import { POWER_REQUIREMENTS, cutPower } from '../faults/power.ts';

type Victims = 'primary' | 'both' | 'replica';

/**
 * In turn. A power cut of both is the hardest: no node is left that could know better. Some of the primary
 * alone come right after a step that changes what the next start finds, the others at any moment.
 */
const CUTS_IN_TURN: readonly { readonly victims: Victims; readonly isAimed?: true }[] = [
  { victims: 'primary' },
  { victims: 'both' },
  { victims: 'primary', isAimed: true },
  { victims: 'replica' },
  { victims: 'primary', isAimed: true },
];
const AIMED_TIMEOUT_MS = 30_000;

/** After each call of a commit, a rotation and a checkpoint, the power may go before the next one. */
const STEPS: readonly {
  readonly of: 'log' | 'database';
  readonly calls: CallKind;
  readonly nthMax: number;
}[] = [
  { of: 'log', calls: 'rename', nthMax: 2 },
  { of: 'database', calls: 'sync', nthMax: 1 },
  { of: 'log', calls: 'sync', nthMax: 8 },
  { of: 'log', calls: 'open', nthMax: 2 },
  { of: 'database', calls: 'write', nthMax: 8 },
  { of: 'log', calls: 'write', nthMax: 8 },
];

const REQUIREMENTS: readonly Requirement[] = [...POWER_REQUIREMENTS, 'strace'];
const SUMMARY = 'power cut of the primary, of both nodes, or of the replica under load, restart';

export const powerCut = withEarlyRounds(
  EARLY_CUTS,
  faultRow({
    name: 'power-cut',
    summary: SUMMARY,
    requirements: REQUIREMENTS,
    rounds: { full: 1_000, release: 25, short: 0 },
    hasBulkKeys: true,
    fileSystem: 'ext4',
    fault: cutOnAndOn,
  }),
);

export const powerCutXfs = faultRow({
  name: 'power-cut-xfs',
  summary: `the same on xfs: ${SUMMARY}`,
  requirements: [...REQUIREMENTS, 'mkfs.xfs'],
  rounds: { full: 50, release: 15, short: 0 },
  hasBulkKeys: true,
  fileSystem: 'xfs',
  fault: cutOnAndOn,
});

export const powerCutBtrfs = faultRow({
  name: 'power-cut-btrfs',
  summary: `the same on btrfs: ${SUMMARY}`,
  requirements: [...REQUIREMENTS, 'mkfs.btrfs'],
  rounds: { full: 50, release: 15, short: 0 },
  hasBulkKeys: true,
  fileSystem: 'btrfs',
  fault: cutOnAndOn,
});

function cutOnAndOn({ random, workbench, disks }: FaultContext): Fault {
  const { primary: primaryDisk, replica: replicaDisk } = disks!;
  const cuts: Record<Victims, number> = { primary: 0, both: 0, replica: 0 };
  const steps = new Tally();
  let victims: Victims = 'primary';

  /** Freezes the node right after a step. */
  const freezeAtStep = async ({ pid, dataDirectory }: NodeProcess, round: number): Promise<void> => {
    const { of, calls, nthMax } = STEPS[aimedCutsBefore(round) % STEPS.length]!;
    const fault = { calls, effect: 'stop', nth: 1 + random.below(nthMax) } as const;
    const injection = await CallInjection.attach(
      pid,
      fault,
      of === 'log' ? [] : databaseFilesOf(dataDirectory),
      workbench,
    );
    await injection.struck(AIMED_TIMEOUT_MS);
    // It stays frozen when strace has let it go.
    await injection.detach();
    steps.add(`${calls} of the ${of}`);
  };

  return {
    writersGoOn: false,
    strike: async ({ primary, replica }, round) => {
      const cut = cutOf(round);
      victims = cut.victims;
      cuts[victims] += 1;
      const hit = [
        ...(victims === 'replica' ? [] : [{ node: primary, disk: primaryDisk }]),
        ...(victims === 'primary' ? [] : [{ node: replica, disk: replicaDisk }]),
      ];
      // Without power, nobody answers. A process that went on could: a sync that runs at the moment of the
      // ioctl may return 0, although what it synced is forgotten.
      if (cut.isAimed) await freezeAtStep(primary, round);
      await Promise.all(hit.map(({ node }) => node.freeze()));
      await cutPower(hit.map(({ disk }) => disk));
      await Promise.all(hit.map(({ node }) => node.kill()));
      return victims === 'replica' ? 'replica' : 'primary';
    },
    repair: async (cluster: TortureCluster) => {
      const starts: Promise<void>[] = [];
      if (victims !== 'replica') {
        await primaryDisk.mountAgain();
        starts.push(cluster.spawnPrimary().ready());
      }
      if (victims !== 'primary') {
        await replicaDisk.mountAgain();
        starts.push(cluster.spawnReplica().ready());
      }
      await Promise.all(starts);
    },
    notes: () => [
      `power cuts of the primary alone: ${cuts.primary}, of both nodes: ${cuts.both}, ` +
        `of the replica alone: ${cuts.replica}`,
      `cuts right after a step: ${steps.text}`,
    ],
  };
}

function cutOf(round: number): (typeof CUTS_IN_TURN)[number] {
  return CUTS_IN_TURN[(round - 1) % CUTS_IN_TURN.length]!;
}

/** So that every step has its turn, whichever cluster the round is on. */
function aimedCutsBefore(round: number): number {
  return Array.from({ length: round - 1 }, (_, index) => cutOf(index + 1)).filter(({ isAimed }) => isAimed)
    .length;
}

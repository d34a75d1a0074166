/**
 * Rounds of disk faults on a pair that streams early:
 *
 *   load → groups go early → strike and repair → both nodes are holders → judge
 *
 * A fault that misses its moment strikes again, so a round that counts has hit it.
 */
import { Tally } from '../checks/aftermath.ts';
import { untilHealed } from '../rig/arbitrated-cluster.ts';
import type { Load } from '../clients/load.ts';
import { runRovingCampaign } from '../runner/roving-campaign.ts';
import type { RovingCluster, Seat } from '../rig/roving-cluster.ts';
import type { RowContext, RowResult } from '../runner/row.ts';
import { within } from '../rig/within.ts';
import { type EarlyGroup, checkEarlyGroup } from './early-group.ts';
import { groupsStreamedEarly, startEarlyPair } from './early-pair.ts';

const ATTEMPTS_MAX = 20;
const ACKNOWLEDGED_MORE = 50;
const TIMEOUT_MS = 60_000;
/** A light load is enough, because the faults are aimed. */
const PAUSE_MS_MAX = 600;

export interface Target extends Pick<RowContext, 'workbench' | 'random'> {
  readonly cluster: RovingCluster;
  readonly primary: Seat;
  readonly replica: Seat;
  readonly load: Load;
}

export interface EarlyFault {
  readonly name: string;
  /** Strikes and repairs. A fault that is aimed at an early group returns the group that it has hit. */
  readonly strike: (target: Target) => Promise<EarlyGroup | 'missed' | 'not-aimed'>;
}

export async function runEarlyCampaign(
  context: RowContext,
  faults: readonly EarlyFault[],
): Promise<RowResult> {
  const cluster = await startEarlyPair(context, { hasDisks: true });
  const groupsByRound = new Map<number, EarlyGroup>();
  const strikes = new Tally();
  let misses = 0;

  const strikeUntilHit = async (round: number, load: Load): Promise<void> => {
    const { name, strike } = faults[(round - 1) % faults.length]!;
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
      const primary = await untilStreamingEarly(cluster, load);
      const replica = cluster.seats.find((seat) => seat !== primary)!;
      const outcome = await strike({ ...context, cluster, primary, replica, load });
      if (outcome === 'missed') {
        misses += 1;
        continue;
      }
      if (outcome !== 'not-aimed') groupsByRound.set(round, outcome);
      return strikes.add(name);
    }
    throw new Error(`${name}: none of ${ATTEMPTS_MAX} attempts fell between streaming a group and its sync`);
  };

  return runRovingCampaign(context, cluster, {
    ack: 'step',
    mayBeSetAside: false,
    disturb: async ({ round, load }) => {
      load.pace(PAUSE_MS_MAX);
      load.refusedPauseMs = PAUSE_MS_MAX;
      await strikeUntilHit(round, load);
      await untilHealed(cluster);
      await untilMoreWrites(load);
    },
    judge: (round, _judged, history) => {
      const group = groupsByRound.get(round);
      return group === undefined ? [] : checkEarlyGroup(group, history.records);
    },
    notes: () => [
      `with early streaming: ${strikes.text}`,
      `faults between streaming a group and its sync: ${groupsByRound.size} hit, ${misses} missed`,
    ],
  });
}

export function untilMoreWrites(load: Load): Promise<void> {
  return load.acknowledged(load.counts.ok + ACKNOWLEDGED_MORE, TIMEOUT_MS);
}

/** Resolves with the primary. */
async function untilStreamingEarly(cluster: RovingCluster, load: Load): Promise<Seat> {
  let primary: Seat | undefined;
  const isStreaming = await within(TIMEOUT_MS, async () => {
    primary = await untilHealed(cluster);
    const before = await groupsStreamedEarly(primary);
    await untilMoreWrites(load);
    return (await groupsStreamedEarly(primary)) > before;
  });
  if (!isStreaming) throw new Error(`the primary streamed no group early within ${TIMEOUT_MS} ms`);
  return primary!;
}

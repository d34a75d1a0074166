/**
 * Rounds of something that goes wrong for a while, on a primary and a replica that live through all of
 * them. Nobody is killed and nothing is restarted: both have to get over it by themselves, soon after it
 * has ended, from where they stopped.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import type { Fault } from './campaign.ts';
import type { TortureCluster } from '../rig/cluster.ts';
import { PeakMemory } from '../checks/process-memory.ts';
import { percentile } from '../checks/write-gap.ts';

/** After the end of a disturbance: longer than silence that is noticed, and the pause before the next try. */
const RECOVERED_MS_MAX = 15_000;
/** Of a longer disturbance the rest is waiting. */
const FULL_LOAD_MS = 1_000;
/** Of one node during a disturbance, with all that the load alone makes it grow by. */
const GROWTH_BYTES_MAX = 128 * 2 ** 20;

/** It has begun when there is one of these. */
export interface Disturbance {
  readonly struck: 'primary' | 'replica';
  /** How long it goes on before it is ended. */
  readonly lastsMs: number;
  /**
   * Puts it right.
   * @throws Error where nothing shows that it has happened: such a round would prove nothing.
   */
  readonly end: () => Promise<void>;
}

export interface DisturbanceOptions extends Pick<Fault, 'makePlaces' | 'notes' | 'within' | 'close'> {
  readonly disturb: (cluster: TortureCluster, round: number) => Promise<Disturbance>;
}

export function disturbances({ disturb, notes, ...others }: DisturbanceOptions): Fault {
  const recoveredMs: number[] = [];
  const grownBytes: number[] = [];
  let disturbance: Disturbance;
  let peaks: readonly PeakMemory[];
  const generationOf = ({ replica }: TortureCluster): string =>
    readFileSync(join(replica.dataDirectory, 'CURRENT'), 'utf8');
  let firstGeneration: string | undefined;

  return {
    ...others,
    writersGoOn: true,
    strike: async (cluster, round, load) => {
      firstGeneration ??= generationOf(cluster);
      peaks = [cluster.primary, cluster.replica].map(({ pid }) => PeakMemory.from(pid));
      disturbance = await disturb(cluster, round);
      await sleep(Math.min(disturbance.lastsMs, FULL_LOAD_MS));
      load.ease();
      await sleep(Math.max(0, disturbance.lastsMs - FULL_LOAD_MS));
      return disturbance.struck;
    },
    repair: async (cluster) => {
      await disturbance.end();
      const endedMs = performance.now();
      await Promise.all([cluster.primary.ready(), cluster.replica.ready()]);
      // What is there now has to arrive: a replica may call itself ready although it hears nothing.
      await cluster.replica.showsLsn(await cluster.primary.visibleLsn());
      const tookMs = performance.now() - endedMs;
      if (tookMs > RECOVERED_MS_MAX) {
        throw new Error(
          `it took ${Math.round(tookMs)} ms after the end of the fault until the replica had ` +
            `everything, expected ${RECOVERED_MS_MAX}`,
        );
      }
      recoveredMs.push(tookMs);
      const grown = Math.max(...peaks.map((peak) => peak.grownBytes));
      if (grown > GROWTH_BYTES_MAX) {
        throw new Error(
          `a node grew by ${mib(grown)} during the fault, expected ${mib(GROWTH_BYTES_MAX)} at most`,
        );
      }
      grownBytes.push(grown);
      if (generationOf(cluster) !== firstGeneration) {
        throw new Error('the replica has fetched a snapshot, although the primary has the whole log');
      }
    },
    notes: () => [
      'after the end of a fault the replica had everything within ' +
        `${Math.round(percentile(recoveredMs, 0.5))} ms in the median, ` +
        `${Math.round(percentile(recoveredMs, 1))} ms at most; ` +
        `no node grew by more than ${mib(Math.max(...grownBytes))}`,
      ...(notes?.() ?? []),
    ],
  };
}

function mib(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`;
}

import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../../support/seeded-random.ts';
import type { Gateway, SiteGateways } from '../gateways.ts';
import type { LedgerClient } from '../pages/ledger-client.ts';
import type { Lull } from '../pages/lull.ts';
import type { Tally } from './tally.ts';

const RETRY_PAUSE_MS = 250;
/** This outlasts several faults, and the sweeper's passes after them. */
const RETRY_MS_MAX = 90_000;

/** Has what one loop of calls needs. */
export interface Lane {
  readonly nodeUrls: readonly string[];
  readonly gateways: SiteGateways;
  readonly random: SeededRandom;
  readonly tally: Tally;
  readonly lull: Lull;
  /** Pauses grow by this factor on a slow machine. */
  readonly slowness: number;
  /** Opens a connection to each gateway. The default is one of this checkout, and that of the last release. */
  readonly connect: (database: number, gateways?: readonly Gateway[]) => readonly LedgerClient[];
  /** Runs `step` with random pauses until the last round has ended. */
  readonly repeat: (pauseMsMax: number, step: () => Promise<void>) => Promise<void>;
  /** Aborts when the last round has ended, so that no loop begins another step. */
  readonly stopping: AbortSignal;
  /** Aborts when work that is under way must be given up. */
  readonly closing: AbortSignal;
}

/** Repeats a call until it resolves with neither false nor undefined. */
export async function insist<Result>(
  { closing }: Lane,
  aim: string,
  call: () => Promise<Result | false | undefined>,
): Promise<Result> {
  const deadlineMs = performance.now() + RETRY_MS_MAX;
  while (performance.now() < deadlineMs) {
    const result = await call();
    if (result !== false && result !== undefined) return result;
    await sleep(RETRY_PAUSE_MS, undefined, { signal: closing });
  }
  throw new Error(`could not ${aim} within ${RETRY_MS_MAX} ms`);
}

/**
 * Like `insist`, but the time limit begins only when the faults have ended. An undo reads the archive from its last
 * snapshot, which can take a busy primary longer than the pause between two faults.
 */
export async function insistOnUndo<Result>(
  lane: Lane,
  aim: string,
  undo: () => Promise<Result | false | undefined>,
): Promise<Result> {
  while (!lane.stopping.aborted) {
    const result = await undo();
    if (result !== false && result !== undefined) return result;
    await sleep(RETRY_PAUSE_MS, undefined, { signal: lane.closing });
  }
  return insist(lane, aim, undo);
}

/**
 * A connection that has asked for a job belongs to a worker. Many workers exit at an error reply, and no user waits
 * for them, so their commands wait for the end of an outage.
 */
import { KIB } from '../../base/limits.ts';
import { isShiplogError } from '../../client/index.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { isEval } from '../../evaluator/lua/script-cache.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import { type Caller, isUnknownOutcome } from '../caller.ts';
import { Outage } from '../store/circuit-breaker.ts';

export const WORKER_TIMEOUT_MS = 600_000;

const RETRY_MS = 250;
const TAKES_JOB = /^(b?[lr]pop|b?lmove|b?rpoplpush|bzpop(min|max))$/;
/** Laravel takes its jobs in such a script. If the reply were lost, the job would have used up its only attempt. */
const POPS_FIRST_KEY = /redis\.call\(['"][lr]pop['"], ?KEYS\[1\]\)/i;
/** Longer scripts are not searched, because that would cost each of their calls. */
const SEARCHED_SCRIPT_BYTES_MAX = 4 * KIB;

export interface Worker {
  readonly clock: Clock;
  readonly caller: Caller;
  /** Aborts when the client closes its side, or the gateway stops. */
  readonly interrupted: AbortSignal;
}

export function takesJob(commandName: string): boolean {
  return TAKES_JOB.test(commandName);
}

export function takesJobInScript(words: Words): boolean {
  return isEval(words) && words[1]!.length <= SEARCHED_SCRIPT_BYTES_MAX && POPS_FIRST_KEY.test(words[1]!);
}

/** Repeats work that an outage has refused. A client that has left gets no repeat, which could overtake its next write. */
export async function outlastOutage<Result>(
  { clock, caller, interrupted }: Worker,
  work: () => Promise<Result>,
): Promise<Result> {
  for (;;) {
    try {
      return await work();
    } catch (error) {
      if (!isOutage(error)) throw error;
      await sleep(clock, RETRY_MS, interrupted).catch(() => {});
      if (interrupted.aborted || clock.monotonicMs() >= caller.deadlineMs) throw error;
    }
  }
}

function isOutage(error: unknown): boolean {
  if (error instanceof Outage) return true;
  return isShiplogError(error) && !isUnknownOutcome(error) && [502, 503, 504].includes(error.status);
}

/** Decides which control tasks a node runs to find, remain or replace the primary. This module is pure. */
import { TICK_MS, lastTickMs } from '../../env/time/ticks.ts';
import type { HealthFault } from '../record/fitness.ts';
import { type RoleState, commitsWrites } from '../role-machine.ts';

export type Duty =
  /** Saves what a full disk has held up, renews the ack bound, and samples the node's checks. */
  | 'upkeep'
  /** Asks the peers for their states. A primary looks for a rival, and any other node for the primary. */
  | 'poll'
  /** Keeps the holders in the leader record true. */
  | 'keep-record'
  /** Replaces the primary if it is silent. */
  | 'take-over'
  /** Gives the role of an unhealthy primary to a fitter holder. */
  | 'hand-over'
  /** Decides whether a restarted primary may go on. */
  | 'prove'
  /** Asks through the arbiter whether any node objects to this process as the primary. */
  | 'challenge'
  /** Looks whether the archive has more than this node. */
  | 'check-archive'
  /** Tries whether the arbiter takes a write. */
  | 'check-arbiter'
  /** Asks a witness for its own checks. */
  | 'check-witness'
  /** Answers the challenge of another process. */
  | 'object';

export interface DutyFacts {
  readonly state: RoleState;
  /** The control tasks that are still under way. */
  readonly running: ReadonlySet<Duty>;
  /** This is undefined if the node has no arbiter. */
  readonly arbitration: ArbitrationFacts | undefined;
}

export interface ArbitrationFacts {
  readonly isProven: boolean;
  /** True if this process wants to lead, and its peers alone can't prove it. */
  readonly isInStartupCheck: boolean;
  readonly fault: HealthFault | undefined;
}

/** Each of these control tasks may swap the leader record, so only one of them runs at a time. */
const SWAPPING: readonly Duty[] = ['keep-record', 'take-over'];

/** These control tasks go on in a healthy cluster, and it does no harm if they come up to a tick early. */
const ROUTINE: readonly Duty[] = ['upkeep', 'poll', 'keep-record', 'object'];

/** Returns the control tasks that the node may begin now. */
export function planDuties({ state, running, arbitration }: DutyFacts): readonly Duty[] {
  const duties: Duty[] = ['upkeep', 'poll'];
  if (arbitration !== undefined) {
    duties.push(...dutiesWithArbiter(state, arbitration), 'check-arbiter', 'check-witness');
  }
  const isSwapping = SWAPPING.some((duty) => running.has(duty));
  return duties.filter((duty) => !running.has(duty) && !(isSwapping && SWAPPING.includes(duty)));
}

/** Returns the monotonic time at which a control task is due again, after a pause of `pauseMs` from now. */
export function nextDueMs(duty: Duty, nowMs: number, pauseMs: number): number {
  // Only routine pauses are aligned to ticks. Pauses with jitter, and those just before a takeover, stay
  // exact.
  const isRoutine =
    duty === 'take-over'
      ? pauseMs > TICK_MS
      : pauseMs > 0 && pauseMs % TICK_MS === 0 && ROUTINE.includes(duty);
  // Round up: a tiny fraction of a millisecond would vanish in the sum, and the task would run without a
  // pause.
  const dueMs = nowMs + Math.ceil(pauseMs);
  return isRoutine ? lastTickMs(dueMs) : dueMs;
}

function dutiesWithArbiter(
  state: RoleState,
  { isProven, isInStartupCheck, fault }: ArbitrationFacts,
): Duty[] {
  const duties: Duty[] = isInStartupCheck ? ['object', 'challenge', 'check-archive'] : ['object'];
  if (state === 'proving') return [...duties, 'prove'];
  if (!commitsWrites(state)) return [...duties, 'take-over'];
  if (!isProven) return [...duties, 'prove'];
  // A primary whose disk hangs can't end its epoch. It is silent instead.
  if (fault !== undefined && fault !== 'disk-hung') duties.push('hand-over');
  return [...duties, 'keep-record'];
}

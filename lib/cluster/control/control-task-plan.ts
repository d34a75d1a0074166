/** Decides which control tasks a node runs to find, remain or replace the primary. This module is pure. */
import { TICK_MS, lastTickMs } from '../../env/time/ticks.ts';
import type { AutoFailoverFacts, AutoFailoverTask } from '../failover-policy.ts';
import { type RoleState, commitsWrites } from '../role-machine.ts';

export type ControlTask =
  /** Saves what a full disk has held up, repairs the table, renews the ack bound, and samples the node's checks. */
  | 'upkeep'
  /** Asks the peers for their states. A primary looks for a rival, and any other node for the primary. */
  | 'poll'
  /** Brings a read replica back to the node at its option `follow`. */
  | 'return'
  | AutoFailoverTask;

export interface ControlTaskFacts {
  readonly state: RoleState;
  /** The control tasks that are still under way. */
  readonly running: ReadonlySet<ControlTask>;
  /** True if this is a read replica that follows another node than the configured one. */
  readonly hasMoved: boolean;
  /** This is undefined if the node has no arbiter. */
  readonly autoFailover: AutoFailoverFacts | undefined;
}

/** Each of these control tasks may swap the leader record, so only one of them runs at a time. */
const SWAPPING: readonly ControlTask[] = ['keep-record', 'take-over'];

/** These control tasks go on in a healthy cluster, and it does no harm if they come up to a tick early. */
const ROUTINE: readonly ControlTask[] = ['upkeep', 'poll', 'keep-record', 'object'];

/** Returns the control tasks that the node may begin now. */
export function planControlTasks({
  state,
  running,
  hasMoved,
  autoFailover,
}: ControlTaskFacts): readonly ControlTask[] {
  const tasks: ControlTask[] = ['upkeep', 'poll'];
  if (hasMoved) tasks.push('return');
  if (autoFailover !== undefined) {
    tasks.push(...tasksWithArbiter(state, autoFailover), 'check-arbiter', 'check-witness');
  }
  const isSwapping = SWAPPING.some((task) => running.has(task));
  return tasks.filter((task) => !running.has(task) && !(isSwapping && SWAPPING.includes(task)));
}

/** Returns the monotonic time at which a control task is due again, after a pause of `pauseMs` from now. */
export function nextDueMs(task: ControlTask, nowMs: number, pauseMs: number): number {
  // Only routine pauses are aligned to ticks. Pauses with jitter, and those just before a takeover, stay
  // exact.
  const isRoutine =
    task === 'take-over'
      ? pauseMs > TICK_MS
      : pauseMs > 0 && pauseMs % TICK_MS === 0 && ROUTINE.includes(task);
  // Round up: a tiny fraction of a millisecond would vanish in the sum, and the task would run without a
  // pause.
  const dueMs = nowMs + Math.ceil(pauseMs);
  return isRoutine ? lastTickMs(dueMs) : dueMs;
}

function tasksWithArbiter(
  state: RoleState,
  { isProven, isInStartupCheck, fault }: AutoFailoverFacts,
): ControlTask[] {
  const tasks: ControlTask[] = isInStartupCheck ? ['object', 'challenge', 'check-archive'] : ['object'];
  if (state === 'proving') return [...tasks, 'prove'];
  if (!commitsWrites(state)) return [...tasks, 'take-over'];
  if (!isProven) return [...tasks, 'prove'];
  // A primary whose disk hangs can't end its epoch. It is silent instead.
  if (fault !== undefined && fault !== 'disk-hung') tasks.push('hand-over');
  return [...tasks, 'keep-record'];
}

/** No two clients hold the lock at the same time. */
import type { Violation } from './history-record.ts';
import { violation } from './describe-record.ts';

/** The span of true time in which a client relied on the lock. */
export interface LockTenure {
  readonly holder: string;
  readonly fromMs: number;
  /** This is before `fromMs` if the lock was confirmed too late to be used, and Infinity if it is never released. */
  readonly untilMs: number;
}

export function checkLocks(tenures: readonly LockTenure[]): readonly Violation[] {
  const violations: Violation[] = [];
  const used = tenures.filter(({ fromMs, untilMs }) => fromMs < untilMs);
  let longest: LockTenure | undefined;
  for (const tenure of used.sort((one, other) => one.fromMs - other.fromMs)) {
    if (longest !== undefined && tenure.fromMs < longest.untilMs) {
      violations.push(violation('lock-held-twice', `${describe(longest)}, and ${describe(tenure)}`));
    }
    if (longest === undefined || tenure.untilMs > longest.untilMs) longest = tenure;
  }
  return violations;
}

function describe({ holder, fromMs, untilMs }: LockTenure): string {
  return `${holder} held the lock from ${Math.round(fromMs)} to ${Math.round(untilMs)} ms`;
}

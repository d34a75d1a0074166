/** Decides what a node has to do about the question who the primary is. This module is pure. */
import { type RoleState, commitsWrites } from '../role-machine.ts';

export type Duty =
  /** Saves what a full disk has held up, and renews the ack bound. */
  | 'upkeep'
  /** Asks the peers for their states. A primary looks for a rival, and any other node for the primary. */
  | 'poll'
  /** Keeps the holders in the arbiter's record true. */
  | 'keep-record'
  /** Replaces the primary if it is silent. */
  | 'take-over';

export interface DutyFacts {
  readonly state: RoleState;
  /** The duties that are still under way. */
  readonly running: ReadonlySet<Duty>;
  readonly hasArbiter: boolean;
}

/** Each of these duties may swap the record, so only one of them runs at a time. */
const SWAPPING: readonly Duty[] = ['keep-record', 'take-over'];

/** Returns the duties that the node may begin now. */
export function planDuties({ state, running, hasArbiter }: DutyFacts): readonly Duty[] {
  const duties: Duty[] = ['upkeep', 'poll'];
  if (hasArbiter && !SWAPPING.some((duty) => running.has(duty))) {
    duties.push(commitsWrites(state) ? 'keep-record' : 'take-over');
  }
  return duties.filter((duty) => !running.has(duty));
}

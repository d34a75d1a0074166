/** Decides what a node must do before it answers a read or goes on with a watch. This module is pure. */
import type { ReadLevel } from '../../protocol/read-level.ts';

/** What a node knows about its data. `ageMs` bounds the age of any acknowledged write that it lacks. */
export type Knowledge =
  /** Every write waits for this node. */
  | { readonly kind: 'in-step' }
  /** A primary that is not in step, and that only an operator can replace. It has the latest writes. */
  | { readonly kind: 'leading' }
  /** A replica in a cluster that does not use `ack=step`. Such a cluster promises no current reads. */
  | { readonly kind: 'unleased'; readonly ageMs: number }
  /** Any other node: a replica without a lease, or a primary that a replica may have replaced. */
  | { readonly kind: 'doubtful'; readonly ageMs: number };

/**
 * - `ask`: get a read index from the primary, and catch up with it.
 * - `wait`: wait until the node is in step. That is refused in a cluster without leases.
 */
export type ReadDecision = 'answer' | 'ask' | 'wait';

export function decideRead(level: ReadLevel, knowledge: Knowledge): ReadDecision {
  if (level === 'any' || knowledge.kind === 'in-step') return 'answer';
  if (level === 'step') return 'wait';
  if (knowledge.kind === 'leading') return 'answer';
  if (level === 'current') return knowledge.kind === 'unleased' ? 'answer' : 'ask';
  return knowledge.ageMs < level ? 'answer' : 'ask';
}

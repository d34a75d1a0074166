/**
 * Asserts the rules of a takeover, which ./README.md lists. An assertion compares what this node is about
 * to do with the facts on which it has decided. So only a bug can fail one, and no input can.
 */
import { AssertionError } from 'node:assert';
import type { Role } from './role.ts';

const RULES = {
  acknowledge: 'the primary acknowledges only what every holder has',
  'shrink-first': 'the primary waits for a holder until the record no longer names it',
  'grow-last': 'a replica enters the record only when it is awaited and has caught up',
  doubt: 'a primary in doubt about the record stops waiting for no replica',
  'take-over': 'only a holder takes over, on the version that it has judged, with the holders unchanged',
  reads: 'no lease is longer than its replica has agreed to wait out',
  'unhealthy-primary': 'an unhealthy primary hands over only to a node that is clearly fit',
  proof: 'only a proven process swaps the record by itself',
  binding: 'a binding moves to another arbiter only with all holders, or during a pause',
} as const;

/** @throws AssertionError if the rule does not hold. */
export type AssertRule = (rule: keyof typeof RULES, holds: boolean) => void;

/** The returned function ends the node before it throws, so that no `catch` can keep the node running. */
export function ruleAsserter(role: Pick<Role, 'fail'>): AssertRule {
  return (rule, holds) => {
    if (holds) return;
    const error = new AssertionError({ message: `a bug has broken a rule of failover: ${RULES[rule]}` });
    role.fail(error);
    throw error;
  };
}

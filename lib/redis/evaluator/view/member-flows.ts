/**
 * Counts the members that one transaction adds to and removes from each list, sorted set and stream, for
 * queue metrics.
 */
import type { MemberFlow, QueueType } from '../../../protocol/queues-document.ts';
import type { Dequeue } from '../../protocol/redis-document.ts';
import type { Bytes } from '../resp/reply.ts';

export class MemberFlows {
  readonly byKey = new Map<Bytes, MemberFlow>();
  /** True while a pop or move runs, as opposed to another removal, such as LTRIM. */
  isPopping = false;

  /** @param gain the number of members added, or a negative number for members removed. */
  note(key: Bytes, type: QueueType, gain: number): void {
    if (gain === 0) return;
    const { entered = 0, left = 0, popped = 0 } = this.byKey.get(key) ?? {};
    const loss = Math.max(0, -gain);
    this.byKey.set(key, {
      type,
      entered: entered + Math.max(0, gain),
      left: left + loss,
      popped: popped + (this.isPopping ? loss : 0),
    });
  }
}

/**
 * Returns true if a transaction has taken a job from the key: by a pop, a move, or a declared worker's
 * removal. Other removals discard jobs, as when a sender caps a list or cancels a job.
 */
export function takesJob(
  { flows, dequeue }: { readonly flows: MemberFlows['byKey']; readonly dequeue: Dequeue | undefined },
  key: Bytes,
  isDeclared: boolean,
): boolean {
  const { left = 0, popped = 0 } = flows.get(key) ?? {};
  if (left === 0) return false;
  if (popped > 0 || isDeclared) return true;
  // A script can pop without a pop command, by returning the member that it has removed.
  return dequeue === 'taken' && flows.values().every((flow) => flow.popped === 0);
}

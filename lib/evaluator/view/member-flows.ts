/** Counts the members that one transaction adds to lists, sorted sets and streams, and takes from them. */
import type { MemberFlow, QueueType } from '../../protocol/queues-document.ts';
import type { Bytes } from '../resp/reply.ts';

export class MemberFlows {
  readonly byKey = new Map<Bytes, MemberFlow>();
  /** True while a pop or a move runs. */
  isPopping = false;

  /** @param gain is negative if members have left. */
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

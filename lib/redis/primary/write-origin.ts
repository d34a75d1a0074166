import type { PendingWrite } from '../../write/pending-write.ts';
import type { QueueRole } from '../protocol/redis-document.ts';
import type { WritingStep } from '../protocol/staging-document.ts';

/** What the commit checks of this folder know about a gateway's write. It travels as `Commit.origin`. */
export interface WriteOrigin {
  readonly role?: QueueRole | undefined;
  /** True if the write combines several transactions, which are retried separately after a refusal. */
  readonly isMerged?: boolean;
  /** Set if the write belongs to a staged transaction. */
  readonly step?: WritingStep | undefined;
}

export function originOf({ entry }: PendingWrite): WriteOrigin {
  return entry.commit.origin ?? {};
}

/** The Redis transactions that a gateway lets the primary evaluate, and their result. */
import type { ReachedAck } from '../../../protocol/ack-level.ts';
import type { Position } from '../../../protocol/position.ts';
import type { AliasedRequest } from '../../../protocol/requested-operation.ts';
import type { UnderQuota, WriteDurability } from '../../../services/write-api.ts';
import type { DeclineReason, RedisRequest } from '../../protocol/redis-document.ts';
import type { RegistrationDocument, WaitQueuePoll } from '../../protocol/wait-queue-document.ts';

export interface RedisCallWrite extends RedisWrite {
  /** A poll has no transactions. */
  readonly poll?: PollWrite | undefined;
}

export interface PollWrite extends Omit<WaitQueuePoll, 'places'> {
  readonly places: readonly RegistrationWrite[];
  readonly caller: { readonly isGone: boolean; onGone(listener: () => void): () => void };
}

export interface RegistrationWrite extends Omit<RegistrationDocument, 'request'> {
  readonly write: RedisWrite;
}

export interface RedisWrite {
  readonly document: RedisRequest;
  readonly grant: KeyGrant;
  readonly durability: WriteDurability;
  readonly request: AliasedRequest;
  /** If true, the answer is logged even if the transactions write nothing. */
  readonly needsRecord: boolean;
  /** Hears each stored key that the commands name. */
  readonly noteKey: (key: string) => void;
}

/** What a request's token allows. The requests of one token have the same object. */
export interface KeyGrant extends UnderQuota {
  /** Keeps the names that clients choose apart from those of other tokens. */
  readonly namespace: string;
  covers(key: string): boolean;
  /** @throws ShiplogError `prefix-required` unless the token covers the key. */
  checkKey(key: string): void;
}

export interface RedisResult {
  /** The JSON of the answer. */
  readonly text: string;
  readonly isRecorded: boolean;
  readonly ack: ReachedAck;
  /** Null for an asynchronous cache write, and for a response that depends on no data. */
  readonly position: Position | null;
  readonly evaluationMs: number;
  /** How long a poll has waited for outcomes. That time is no latency. */
  readonly heldMs?: number | undefined;
  readonly declined?: DeclineReason | undefined;
}

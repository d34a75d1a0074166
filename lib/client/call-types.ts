/** What data calls take and give. Positions are opaque strings, durations are written like `30m`. */
import type { AckLevel, ReachedAck } from '../protocol/ack-level.ts';

export interface ReadValue {
  readonly value: string;
  /** Position of the key's last write. */
  readonly position: string;
  /** The key's deadline, ISO 8601; absent where it never expires. */
  readonly expires?: string;
}

export interface ReadOptions {
  /** A position: the node answers once it shows it. */
  readonly min?: string | undefined;
}

export interface KeysRange {
  readonly prefix?: string | undefined;
  /** The first key that is meant, and the first one that is not any more. */
  readonly from?: string | undefined;
  readonly before?: string | undefined;
}

export interface KeysOptions extends KeysRange {
  /** The last key of the page before. */
  readonly after?: string | undefined;
  readonly limit?: number | undefined;
  readonly reverse?: boolean;
  /** Keys that go on with it behind the prefix are one of `prefixes`. */
  readonly delimiter?: string | undefined;
  readonly values?: boolean;
  readonly min?: string | undefined;
}

/** Body of `GET /keys`. */
export interface KeysDocument {
  readonly position: string;
  readonly keys: readonly {
    readonly key: string;
    readonly position: string;
    readonly expires?: string;
    readonly value?: string;
  }[];
  readonly prefixes?: readonly string[];
  /** Undefined on the last page. */
  readonly next?: string;
}

export interface WriteOptions {
  /**
   * Only if this is the position of the key's last write, or, where it is null, only if there is no such key.
   */
  readonly ifPosition?: string | null;
  /** What the write has to reach before it is answered; default: as the server's configuration says. */
  readonly ack?: AckLevel | undefined;
}

export interface SetOptions extends WriteOptions {
  /** How long the key lives: a duration like `30m`, or `keep`. Default: for ever. */
  readonly ttl?: string | undefined;
  /** The same as a time, ISO 8601. */
  readonly expires?: string;
}

export interface IncrementOptions extends WriteOptions {
  /** Default: 1. */
  readonly by?: bigint | number;
  /** Nothing is added where the result would be above it. */
  readonly max?: bigint | number;
  /** How long the key lives, where this makes it: `1m`. */
  readonly ttl?: string | undefined;
  /** For rate limits, in place of `ttl`: a key without a deadline counts from 0 again, and gets one. */
  readonly window?: string | undefined;
}

export interface Counted extends Written {
  /** The number that the key holds by now. */
  readonly value: bigint;
}

export interface Written {
  /** Of the write; null where it was answered before it had one. */
  readonly position: string | null;
  /** What the write has reached. */
  readonly ack: ReachedAck;
}

export type BatchOperation = (
  | {
      readonly set: string;
      readonly value: string;
      readonly ttl?: string | undefined;
      readonly expires?: string | undefined;
    }
  | { readonly del: string }
  | {
      readonly incr: string;
      readonly by?: number | string | undefined;
      readonly max?: number | string | undefined;
      readonly ttl?: string | undefined;
      readonly window?: string | undefined;
    }
) & { readonly ifMatch?: string; readonly ifAbsent?: true };

export interface BatchWritten extends Written {
  /** In the order of the operations. `value` is what an increment has made of its key. */
  readonly results: readonly (
    | { readonly outcome: 'written'; readonly position: string | null; readonly value?: string }
    | { readonly outcome: 'absent' }
  )[];
}

export interface Entry<Value = string> extends Omit<ReadValue, 'value'> {
  readonly key: string;
  readonly value: Value;
}

export interface Change<Value = string> {
  readonly key: string;
  /** Absent where the key was deleted, or no values were asked for. */
  readonly value?: Value;
  readonly expires?: string;
  readonly deleted?: 'request' | 'expired';
  /** Only the last change of a batch has one. Pass it as `after` to go on from here. */
  readonly position?: string;
}

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  /** For all attempts together. Default: that of the client. */
  readonly timeout?: string | undefined;
}

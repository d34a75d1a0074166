/** Options and results of the data calls. Positions are opaque strings; durations are written like `30m`. */
import type { AckLevel, ReachedAck } from '../protocol/ack-level.ts';

export interface ReadValue<Value = string> {
  readonly value: Value;
  /** The position of the key's last write. */
  readonly position: string;
  /** When the key expires, in ISO 8601. Absent if the key never expires. */
  readonly expires?: string;
}

export interface ReadOptions {
  /** The node delays the read until it has reached this position. */
  readonly min?: string | undefined;
}

export interface KeysRange {
  readonly prefix?: string | undefined;
  /** The range starts at `from` (inclusive) and ends at `before` (exclusive). */
  readonly from?: string | undefined;
  readonly before?: string | undefined;
}

export interface KeysOptions extends KeysRange {
  /** The listing continues after this key, usually the last key of the previous page. */
  readonly after?: string | undefined;
  readonly limit?: number | undefined;
  readonly reverse?: boolean;
  /** Keys that contain this delimiter after the prefix are grouped into `prefixes`, like folders. */
  readonly delimiter?: string | undefined;
  readonly values?: boolean;
  /** With `base64`, a value that is not UTF-8 comes in the field `base64`. By default it is an error. */
  readonly bytes?: 'base64' | undefined;
  readonly min?: string | undefined;
}

/** The response body of `GET /keys`. */
export interface KeysDocument {
  readonly position: string;
  readonly keys: readonly {
    readonly key: string;
    readonly position: string;
    readonly expires?: string;
    readonly value?: string;
    /** With the option `bytes`, this field replaces `value` if the value is not UTF-8. */
    readonly base64?: string;
  }[];
  readonly prefixes?: readonly string[];
  /** Pass this as `after` to get the next page. It is undefined on the last page. */
  readonly next?: string;
}

export interface WriteOptions {
  /**
   * Writes only if the key's last write has this position. With null, writes only if the key does not exist.
   */
  readonly ifPosition?: string | null;
  /** If true, writes only if the key does not exist. This means the same as `ifPosition: null`. */
  readonly ifAbsent?: boolean | undefined;
  /** How durable the write must be before the node responds. Default: the node's configured level. */
  readonly ack?: AckLevel | undefined;
}

export interface SetOptions extends WriteOptions {
  /** How long the key lives: a duration like `30m`, or `keep` for its current expiry. Default: for ever. */
  readonly ttl?: string | undefined;
  /** When the key expires, in ISO 8601. This is an alternative to `ttl`. */
  readonly expires?: string;
}

export interface IncrementOptions extends WriteOptions {
  /** The amount to add. Default: 1. */
  readonly by?: bigint | number | undefined;
  /** The increment is refused if the result would exceed this number. */
  readonly max?: bigint | number | undefined;
  /** The key's time to live, such as `1m`. It applies only if this call creates the key. */
  readonly ttl?: string | undefined;
  /**
   * Makes the key a rate limit counter that expires after this time, such as `1m`. For a new key, this works
   * like `ttl`. An existing key without an expiry is reset to 0 before the increment, and gets this expiry.
   */
  readonly window?: string | undefined;
}

export interface Counted extends Written {
  /** The key's number after the increment. */
  readonly value: bigint;
}

export interface Written {
  /** The write's position, or null if the node responded before assigning one (`ack=memory`). */
  readonly position: string | null;
  /** The acknowledgement level that the write has reached. */
  readonly ack: ReachedAck;
}

export type BatchOperation<Value = string> = (
  | {
      readonly set: string;
      readonly value: Value;
      readonly ttl?: string | undefined;
      readonly expires?: string | undefined;
    }
  | { readonly del: string }
  | { readonly touch: string; readonly ttl: string }
  | {
      readonly incr: string;
      readonly by?: bigint | number | string | undefined;
      readonly max?: bigint | number | string | undefined;
      readonly ttl?: string | undefined;
      readonly window?: string | undefined;
    }
) & { readonly ifMatch?: string; readonly ifAbsent?: true };

/** Adds a condition to a batch, and writes nothing. Its result is always `absent`. */
export interface BatchCheck extends Pick<BatchOperation, 'ifMatch' | 'ifAbsent'> {
  readonly check: string;
}

export interface BatchWritten extends Written {
  /** One result for each operation, in order. For an increment, `value` is the new number. */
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
  /** The new value. Absent if the key was deleted, or if the watch has `values: false`. */
  readonly value?: Value;
  readonly expires?: string;
  readonly deleted?: 'request' | 'expired';
  /**
   * The log position of the change. Only the last change of an atomic batch has one. Pass it as `after` to
   * resume a watch from here.
   */
  readonly position?: string;
}

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  /** The time limit for the call, including all retries. Default: the client's `timeout`. */
  readonly timeout?: string | undefined;
}

/**
 * How old the data of a read may be.
 *
 * - `current`: the read shows every write that was acknowledged before it began.
 * - A duration such as `2s`: it shows every write that was acknowledged more than this long before it began.
 * - `any`: a node answers from the data that it has.
 */
export type ReadLevel = 'current' | 'any' | (string & {});

export interface ReadCallOptions extends CallOptions {
  /** Default: the client's level. At no level does a read show older data than the client has seen. */
  readonly read?: ReadLevel | undefined;
}

/** Options for listing keys. `limit` is the total over all pages, and `timeout` applies to each page. */
export interface ListOptions
  extends Omit<KeysOptions, 'delimiter' | 'values' | 'bytes' | 'min'>, ReadCallOptions {}

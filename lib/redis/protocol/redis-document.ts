/**
 * The messages of `POST /redis`, with which a gateway lets the primary evaluate Redis transactions. This is
 * an internal protocol: lib/redis/primary/commands/README.md has its rules. Each character of a command argument, a key
 * or a script stands for one byte.
 */

export const REDIS_ROUTE = '/redis';

/** Raise this number whenever a command is added or changes, so that gateway and primary never disagree on one. */
export const EVALUATOR_VERSION = 4;
/**
 * The version of release 2.0.0. A node refuses a gateway that states a lower one. It can't refuse a gateway of 1.2.0,
 * whose requests are the same as those of 2.0.0.
 */
export const EVALUATOR_VERSION_MIN = 4;

/** The size limit of a request. A gateway evaluates larger transactions itself. */
export const REDIS_BODY_BYTES_MAX = 1024 * 1024;

/** The default and maximum of `leafBytes`, the size limit for the leaf pages of a large collection. */
export const LEAF_BYTES_MAX = 16 * 1024;

/** With this header, the primary logs an idempotency record even if the request writes nothing. */
export const IDEMPOTENCY_RECORD_HEADER = 'shiplog-record';

/** When a gateway evaluates commands itself and sends a batch, these two headers carry the `RoleFields`. */
export const ROLE_HEADER = 'shiplog-queue-role';
export const DECLARED_HEADER = 'shiplog-declared-worker';
/** Marks a batch whose commands have removed members from lists or sorted sets, but have taken no job. */
export const DISCARDS_HEADER = 'shiplog-discards';

/**
 * A client's role in a job queue, which decides what it may write when space runs out. A `declared` worker
 * may write anything into the space reserved for workers. A `worker`, which the gateway has detected from its
 * commands, may store the jobs that it has dequeued. A `sender` is any other client.
 */
export type QueueRole = 'declared' | 'worker' | 'sender';

/** The wire format of a `QueueRole`. */
export interface RoleFields {
  readonly role?: 'worker' | 'sender' | undefined;
  readonly isDeclared?: boolean | undefined;
}

export function isRoleField(value: unknown): value is 'worker' | 'sender' {
  return value === 'worker' || value === 'sender';
}

export function encodeRole(role: QueueRole | undefined): RoleFields {
  return role === 'declared' ? { role: 'worker', isDeclared: true } : { role };
}

export function roleHeadersOf(role: QueueRole): Record<string, string> {
  return role === 'declared'
    ? { [ROLE_HEADER]: 'worker', [DECLARED_HEADER]: 'true' }
    : { [ROLE_HEADER]: role };
}

export function decodeRole({ role, isDeclared }: RoleFields): QueueRole | undefined {
  return role === 'worker' && isDeclared === true ? 'declared' : role;
}

/** Returns the role of writes that share a request, which is the least privileged of their roles. */
export function sharedRoleOf(roles: readonly (QueueRole | undefined)[]): QueueRole | undefined {
  return (['sender', undefined, 'worker', 'declared'] as const).find((role) => roles.includes(role));
}

/**
 * How a transaction has dequeued from lists and sorted sets: `taken` if it popped elements, `removed` if it
 * removed them in another way, and `asked` if its pops found nothing. LTRIM counts as none of these.
 */
export type Dequeue = 'taken' | 'removed' | 'asked';

export interface RedisRequest extends RoleFields {
  readonly version: number;
  /** The key prefix under which the Redis database is stored. */
  readonly prefix: string;
  /** The database's number, for SELECT. The prefix can't tell, because a gateway's own may end in a digit. */
  readonly databaseIndex?: number | undefined;
  /** The key prefix of the gateway's Pub/Sub channels. */
  readonly channelPrefix: string;
  readonly leafBytes: number;
  readonly collectionBytesMax?: number | undefined;
  readonly transactions: readonly RedisTransaction[];
  /**
   * The sources of Lua scripts. The gateway sends them only after the primary has reported an unknown script.
   */
  readonly scripts?: readonly string[] | undefined;
}

export interface RedisTransaction {
  /** An EVAL has the SHA-1 of its script in place of the source. */
  readonly commands: readonly (readonly string[])[];
  /** The fields of each key's `Watch`. */
  readonly watched: readonly (readonly [key: string, version: string | null, absentSince?: string])[];
  readonly seed: number;
  readonly respVersion: 2 | 3;
  /** The gateway's subscriber counts, for scripts that publish. */
  readonly audience?: RedisSubscriberCounts | undefined;
  /**
   * True for a pipeline, which need not be atomic: the primary may serve blocked clients between its
   * commands.
   */
  readonly isDivisible?: true | undefined;
  /**
   * Whether the client is a declared worker. The request's role can't tell, because several clients may share
   * it.
   */
  readonly isDeclared?: boolean | undefined;
  /**
   * If set, the primary declines a script that publishes, or that writes a key which the commands don't
   * declare.
   */
  readonly declaresWrites?: true | undefined;
}

/**
 * The gateway's subscriber counts, from which PUBLISH in a script computes its reply. If `refusal` is set,
 * PUBLISH fails with that error.
 */
export interface RedisSubscriberCounts {
  readonly channels: readonly (readonly [name: string, count: number])[];
  readonly patterns: readonly (readonly [name: string, count: number])[];
  readonly shardChannels?: readonly (readonly [name: string, count: number])[];
  readonly refusal?: string | undefined;
}

export interface RedisResponse {
  /**
   * True if the response is stored in an idempotency record, so that every retry gets it too. Otherwise the
   * request has written nothing so far.
   */
  readonly isRecorded: boolean;
  readonly answer: RedisResults | { readonly declined: DeclineReason };
}

export interface RedisResults {
  /** Each transaction has a reply for each command, or null if a watched key has changed. */
  readonly results: readonly (readonly RedisReply[] | null)[];
  /** How each transaction has dequeued elements. Omitted if all entries would be null. */
  readonly takes?: readonly (Dequeue | null)[];
  /** The size of the elements that each transaction has removed. Replayed answers omit it. */
  readonly removedBytes?: readonly number[];
  /** These count the keys that reading commands have found and missed. */
  readonly hits?: number;
  readonly misses?: number;
  /** True if the log frame that holds this request's writes also has Pub/Sub messages. */
  readonly hasMessages?: true;
  /** Warnings for the gateway to log. */
  readonly warnings?: readonly string[];
  readonly sizeWarnings?: readonly string[];
}

/**
 * The reply to one command. Integers and errors are kept apart, because the gateway sums or counts them. It
 * forwards any other reply as encoded RESP.
 */
export type RedisReply = number | { readonly error: string } | { readonly encoded: string };

/** The gateway runs a request itself if the primary declines it. docs/redis/monitoring.md has the reasons. */
export const DECLINE_REASONS = [
  'closed',
  'unknown-script',
  'undeclared-key',
  'script-limit',
  'too-large',
  'returns-data',
  'reply-budget',
  'listing',
  'other-database',
  'token',
  'contended',
  'refused',
  'failed',
] as const;

export type DeclineReason = (typeof DECLINE_REASONS)[number];

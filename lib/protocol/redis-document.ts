/**
 * The messages of `POST /redis`, with which a gateway lets the primary evaluate Redis transactions. This is an inner
 * protocol: lib/data/redis/README.md has its rules. Each character of a word, a key or a script stands for one byte.
 */

export const REDIS_ROUTE = '/redis';

/** Raise this number whenever a command is added or changes, so that gateway and primary never disagree on one. */
export const EVALUATOR_VERSION = 3;

/** A gateway runs larger work itself. */
export const REDIS_BODY_BYTES_MAX = 1024 * 1024;

/** This is the highest `leafBytes`, and the usual one. */
export const LEAF_BYTES_MAX = 16 * 1024;

/** With this header, the primary logs its answer even if it has written nothing. */
export const RECORD_HEADER = 'shiplog-record';

/** A gateway's own batch has its `RoleFields` in these two headers. */
export const ROLE_HEADER = 'shiplog-queue-role';
export const DECLARED_HEADER = 'shiplog-declared-worker';

/**
 * Decides what a request may write when space runs out. A `declared` worker may write anything into the workers'
 * reserve. A `worker` that the gateway has only detected may store the jobs that it has taken. A gateway of release 0.33
 * names no role.
 */
export type QueueRole = 'declared' | 'worker' | 'sender';

/** A role as it is sent. A node of release 0.34 would refuse a third role, but ignores `isDeclared`. */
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
 * Says what a transaction has done to lists and sorted sets. It has `taken` elements with a pop, or has `removed` them
 * in another way. It has `asked` for one if its pops have found nothing. LTRIM counts as none of these.
 */
export type Take = 'taken' | 'removed' | 'asked';

export interface RedisRequest extends RoleFields {
  readonly version: number;
  /** The prefix of the database. */
  readonly prefix: string;
  /** The prefix of the gateway's channels. */
  readonly channelPrefix: string;
  readonly allowsPages: boolean;
  readonly leafBytes: number;
  readonly collectionBytesMax?: number | undefined;
  readonly transactions: readonly RedisTransaction[];
  /** The sources of the scripts come only after the primary has asked for them. */
  readonly scripts?: readonly string[] | undefined;
}

export interface RedisTransaction {
  /** An EVAL has the SHA-1 of its script in place of the source. */
  readonly commands: readonly (readonly string[])[];
  /** Each watched key comes with its position, or with null if it was missing. */
  readonly watched: readonly (readonly [key: string, position: string | null])[];
  readonly seed: number;
  readonly respVersion: 2 | 3;
  readonly audience?: RedisAudience | undefined;
  /** True for a pipeline. The primary serves blocked commands between its commands too. */
  readonly isDivisible?: true | undefined;
  /** With this promise, the primary declines a script that publishes, or writes a key that the commands do not name. */
  readonly declaresWrites?: true | undefined;
}

/** The gateway's subscribers, which a script's PUBLISH counts, or else the error with which PUBLISH fails. */
export interface RedisAudience {
  readonly channels: readonly (readonly [name: string, count: number])[];
  readonly patterns: readonly (readonly [name: string, count: number])[];
  readonly refusal?: string | undefined;
}

export interface RedisResponse {
  /** True if each attempt of the request gets this answer. Otherwise the request has written nothing so far. */
  readonly isRecorded: boolean;
  readonly answer: RedisResults | { readonly declined: DeclineReason };
}

export interface RedisResults {
  /** Each transaction has a reply for each command, or null if a watched key has changed. */
  readonly results: readonly (readonly RedisReply[] | null)[];
  /** This has an entry for each transaction, unless all would be null. */
  readonly takes?: readonly (Take | null)[];
  /** The size of the elements that each transaction has removed. Release 0.34 and replayed answers omit it. */
  readonly removedBytes?: readonly number[];
  /** These count the keys that reading commands have found and missed. */
  readonly hits?: number;
  readonly misses?: number;
  /** True if the frame of this answer has messages. */
  readonly hasMessages?: true;
  /** The gateway logs these. */
  readonly warnings?: readonly string[];
  readonly sizeWarnings?: readonly string[];
}

/** The gateway adds up numbers and counts errors. It passes any other reply on as it is encoded. */
export type RedisReply = number | { readonly error: string } | { readonly encoded: string };

/** The gateway runs a request itself if the primary declines it. docs/monitoring.md explains the reasons. */
export const DECLINE_REASONS = [
  'closed',
  'unknown-script',
  'undeclared-key',
  'script-limit',
  'too-large',
  'returns-data',
  'reply-budget',
  'listing',
  'token',
  'contended',
  'refused',
  'failed',
] as const;

export type DeclineReason = (typeof DECLINE_REASONS)[number];

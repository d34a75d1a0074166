/**
 * `GET /collection/KEY` returns some members of a Redis hash, set, sorted set, list or stream. It is an inner route
 * for the console and `shiplog get`, and any release may change it. The console changes members with `POST /redis`.
 */
import type { MarkedType } from '../../protocol/collection-mark.ts';

export const COLLECTION_ROUTE = '/collection/';
export const PAGE_MEMBERS_MAX = 100_000;

/**
 * A list rises from its first element, a stream from its oldest entry, and a sorted set from its lowest score.
 * The order `stored` is the cheapest one, and the only one of a hash or a set.
 */
export const MEMBER_ORDERS = ['stored', 'rising', 'falling'] as const;
export type MemberOrder = (typeof MEMBER_ORDERS)[number];

/** Bytes that are not UTF-8 come in base64. */
export type MemberText = string | { readonly base64: string };

/** A member has the form of an entry in lib/redis/evaluator/stored/FORMAT.md. */
export type Member = MemberText | readonly (MemberText | number)[];

export interface CollectionRequest {
  readonly order: MemberOrder;
  readonly limit: number;
  /** The `next` of the previous page, which had the same order. */
  readonly cursor?: string | undefined;
  /** Selects the members that contain this text. The case of ASCII letters does not matter. */
  readonly match?: string | undefined;
}

export interface MemberPage {
  readonly type: MarkedType;
  /** The number of members in the whole collection. */
  readonly count: number;
  /** If sorting would read too much of a sorted set, the node sends the first page of the order `stored` instead. */
  readonly order: MemberOrder;
  /** A node reads only so much for one page. So any page may have fewer members than `limit`, or none. */
  readonly members: readonly Member[];
  /** A list has the index of each member here. */
  readonly indexes?: readonly number[];
  /** A stream has the highest id that it ever had here. */
  readonly lastId?: string;
  /** A stream with consumer groups describes the first of them here, but only on its first page. */
  readonly groups?: readonly GroupSummary[];
  /** A stream with consumer groups has this cursor. Its pages have the groups' stored lines as their members. */
  readonly groupsCursor?: string;
  /** Those pages also have the fields that follow the lines in format 4. */
  readonly groupFields?: Readonly<Record<string, unknown>>;
  /** The last page lacks this cursor. */
  readonly next?: string;
}

export interface GroupSummary {
  readonly name: MemberText;
  readonly consumerCount: number;
  /** These are the names of the first consumers. */
  readonly consumers: readonly MemberText[];
  readonly pendingCount: number;
  /** The number of entries that the group has not delivered yet. */
  readonly lag: number;
}

/** Names a key as `POST /redis` does. Each character of `name` stands for one byte. */
export interface RedisKey {
  readonly prefix: string;
  readonly name: string;
}

export interface CollectionPage extends MemberPage {
  /** The position of the key's last write. */
  readonly position: string;
  /** This is absent if no gateway can reach the key. */
  readonly redisKey?: RedisKey;
}

/** Returns the prefix of the database if a gateway has stored this key under a hash of its name. */
export function prefixOfHashedKey(key: string): string | undefined {
  return /^(.*\/)~shiplog-long\/[0-9a-f]{64}$/s.exec(key)?.[1];
}

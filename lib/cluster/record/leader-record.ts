/**
 * Defines the leader record that the arbiter holds, and its text. Nothing in the record expires. A node
 * replaces it by compare-and-swap when the primary, the holders or the pause change. In between, the primary
 * only advances its `position`.
 */
import * as v from 'valibot';
import { LIMITS } from '../../base/limits.ts';
import { ID, WHOLE_NUMBER, validated } from '../../base/schema.ts';
import type { EpochHistory, EpochRef, LogPoint } from '../../protocol/epoch-history.ts';
import { MEMBER_URL } from '../membership/member-list.ts';
import { PAUSE, type Pause } from './pause.ts';

export interface LeaderRecord {
  readonly clusterId: string;
  /** Rises with every new record, so that a node notices a leader record that was restored from a backup. */
  readonly sequence: number;
  /** A random id. It makes each text unique, because some stores keep the version of an unchanged text. */
  readonly nonce: string;
  /** The epoch that `primary` has opened, or is about to open. */
  readonly epoch: EpochRef;
  /** The node id of the primary. */
  readonly primary: string;
  /** The ids of the nodes that have every acknowledged write, including the primary. */
  readonly holders: readonly string[];
  readonly pause: Pause;
  /** The URLs of some members. A node that has lost its data finds its cluster through them. */
  readonly urls: readonly string[];
  /** The ids of the clusters whose place this one has taken by restores. Their primaries fence themselves. */
  readonly replaces?: readonly string[] | undefined;
  /**
   * A recent position that every holder has fsynced, which exposes a rolled-back disk. It advances under the
   * same `sequence` and `nonce`, so it is still the same record.
   */
  readonly position?: RecordedPosition | undefined;
}

export interface RecordedPosition {
  readonly epochId: string;
  readonly lsn: number;
}

const FORMAT = 1;
export const LEADER_RECORD_URLS_MAX = 16;
export const REPLACED_CLUSTERS_MAX = 16;

export const LEADER_RECORD: v.GenericSchema<unknown, LeaderRecord> = v.pipe(
  v.object({
    clusterId: ID,
    sequence: WHOLE_NUMBER,
    nonce: ID,
    epoch: v.object({ number: WHOLE_NUMBER, id: ID }),
    primary: ID,
    holders: v.pipe(v.array(ID), v.maxLength(LIMITS.membersMax)),
    pause: PAUSE,
    urls: v.pipe(v.array(v.pipe(v.string(), v.regex(MEMBER_URL))), v.maxLength(LEADER_RECORD_URLS_MAX)),
    replaces: v.optional(v.pipe(v.array(ID), v.maxLength(REPLACED_CLUSTERS_MAX))),
    position: v.optional(v.object({ epochId: ID, lsn: WHOLE_NUMBER })),
  }),
  v.check(({ primary, holders }) => holders.includes(primary) && new Set(holders).size === holders.length),
);

export function encodeLeaderRecord(record: LeaderRecord): string {
  return JSON.stringify({ format: FORMAT, ...record });
}

/**
 * Returns the leader record, or a phrase that says what the text is instead. The phrase quotes nothing from
 * it.
 */
export function parseLeaderRecord(text: string): LeaderRecord | string {
  let content: unknown;
  try {
    content = JSON.parse(text);
  } catch {
    return 'a text that is not JSON';
  }
  const format = validated(v.object({ format: WHOLE_NUMBER }), content)?.format;
  if (format === undefined) return 'a text that is not a record of Shiplog';
  if (format !== FORMAT) return `a record of format ${format}, and this release reads format ${FORMAT}`;
  return validated(LEADER_RECORD, content) ?? 'a damaged record';
}

/** Returns true if the log lacks writes that, according to the record, every holder has. */
export function lacksPosition(
  { history, end }: { readonly history: EpochHistory; readonly end: LogPoint },
  { position }: LeaderRecord,
): boolean {
  if (position === undefined) return false;
  const epoch = history.find(position.epochId);
  return epoch === undefined || (epoch.lastLsn ?? end.lsn) < position.lsn;
}

/**
 * Returns true if `record` comes after `other`. The epoch decides first, because a node that takes over on a
 * restored leader record continues that record's low sequence number.
 */
export function isNewer(record: LeaderRecord, other: LeaderRecord): boolean {
  return record.epoch.number === other.epoch.number
    ? record.sequence > other.sequence
    : record.epoch.number > other.epoch.number;
}

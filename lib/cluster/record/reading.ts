/** Classifies what a node has found in the arbiter. This module is pure. */
import type { StoredText } from '../../arbiter/arbiter.ts';
import { type LeaderRecord, isNewer, parseLeaderRecord } from './leader-record.ts';

/** A reading with a version, on which a node can swap. */
export type VersionedReading =
  | { readonly kind: 'current'; readonly record: LeaderRecord; readonly version: string }
  /** The leader record is older than one that this node knows, so the arbiter has gone back in time. */
  | { readonly kind: 'outdated'; readonly record: LeaderRecord; readonly version: string }
  | { readonly kind: 'absent'; readonly version: null };

export type Reading =
  | VersionedReading
  | { readonly kind: 'down'; readonly reason: string }
  /** The arbiter ignores the condition of a swap. */
  | { readonly kind: 'unfit'; readonly reason: string }
  /**
   * The arbiter holds a text that is not a leader record of this cluster. Only a restore overwrites such a
   * text.
   */
  | { readonly kind: 'foreign'; readonly reason: string; readonly isReplacement?: true };

/** @param known the latest leader record that this node knew before it began to read. */
export function judgeStored(
  stored: StoredText | null,
  clusterId: string,
  known: LeaderRecord | null,
): Reading {
  if (stored === null) return { kind: 'absent', version: null };
  const record = parseLeaderRecord(stored.text);
  if (typeof record === 'string') return { kind: 'foreign', reason: record };
  if (record.replaces?.includes(clusterId)) {
    const reason = `the record of cluster ${record.clusterId}, which was restored in place of this one`;
    return { kind: 'foreign', reason, isReplacement: true };
  }
  if (record.clusterId !== clusterId) {
    return { kind: 'foreign', reason: `the record of another cluster (${record.clusterId})` };
  }
  const isCurrent = known === null || record.nonce === known.nonce || isNewer(record, known);
  return { kind: isCurrent ? 'current' : 'outdated', record, version: stored.version };
}

export function hasVersion(reading: Reading): reading is VersionedReading {
  return 'version' in reading;
}

/** Tells an operator why a reading is of no use. */
export function describeReading(reading: Exclude<Reading, { kind: 'current' }>): string {
  switch (reading.kind) {
    case 'down':
      return `the arbiter can't be used: ${reading.reason}`;
    case 'unfit':
      return `the arbiter is unfit, choose another one: ${reading.reason}`;
    case 'foreign':
      if (reading.isReplacement) {
        return `the arbiter holds ${reading.reason}: stop this node, and move its data directory aside`;
      }
      return (
        `the arbiter holds ${reading.reason}: give this cluster a place of its own there, ` +
        'or delete the entry if no cluster uses it'
      );
    case 'absent':
      return 'the arbiter holds no record';
    case 'outdated':
      return `the arbiter holds an outdated record (number ${reading.record.sequence}), as after a restore`;
  }
}

/**
 * How durable a write has to be before it is answered.
 *
 *   memory   taken by the primary: not synced yet, not readable yet
 *   local    synced by the primary
 *   step     also synced and shown by every replica in step
 *   <n>      synced also by so many replicas
 *   all      synced also by every other member
 *
 * Numbers and `all` wait for replicas in step as well.
 */
export type AckLevel = 'memory' | 'local' | 'step' | 'all' | number;

/** Of what must not get lost again. */
export type SyncedAck = Exclude<AckLevel, 'memory'>;

/** What a write has reached; a number counts replicas. */
export type ReachedAck = 'memory' | 'local' | number;

/** More digits than there can be members. */
const COUNT_PATTERN = /^[1-9]\d{0,3}$/;

export const SYNCED_ACK_EXPECTED = 'local, step, all, or a number of replicas from 1 on';
export const ACK_LEVEL_EXPECTED = `memory, ${SYNCED_ACK_EXPECTED}`;

/** Undefined where the text names no level: the caller knows how to complain. */
export function parseAckLevel(text: string): AckLevel | undefined {
  if (text === 'memory' || text === 'local' || text === 'step' || text === 'all') return text;
  return COUNT_PATTERN.test(text) ? Number(text) : undefined;
}

/**
 * The stronger of two levels. `all` counts as more than any number: where it is less, the number can't be
 * reached.
 */
export function strongerAck(one: AckLevel, other: AckLevel): AckLevel {
  return rank(one) >= rank(other) ? one : other;
}

function rank(level: AckLevel): number {
  switch (level) {
    case 'memory':
      return -1;
    case 'local':
      return 0;
    case 'step':
      return 0.5;
    case 'all':
      return Number.POSITIVE_INFINITY;
    default:
      return level;
  }
}

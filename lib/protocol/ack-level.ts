/**
 * How durable a write has to be before it is answered.
 *
 *   memory   taken by the primary: not synced yet, not readable yet
 *   local    synced by the primary
 *   step     also synced and shown by every replica in step
 *   <n>      synced also by n replicas
 *   all      synced also by every other member
 *
 * Numbers and `all` wait for replicas in step as well.
 */
export type AckLevel = 'memory' | 'local' | 'step' | 'all' | number;

/** The levels that guarantee a sync, for writes that must not be lost. */
export type SyncedAck = Exclude<AckLevel, 'memory'>;

/** The durability that a write has reached. A number counts the replicas that have synced it. */
export type ReachedAck = 'memory' | 'local' | number;

/** Four digits are enough for the largest possible cluster. */
const COUNT_PATTERN = /^[1-9]\d{0,3}$/;

export const SYNCED_ACK_EXPECTED = 'local, step, all, or a number of replicas from 1 on';
export const ACK_LEVEL_EXPECTED = `memory, ${SYNCED_ACK_EXPECTED}`;

/** Returns undefined if the text names no level. The caller reports the error. */
export function parseAckLevel(text: string): AckLevel | undefined {
  if (text === 'memory' || text === 'local' || text === 'step' || text === 'all') return text;
  return COUNT_PATTERN.test(text) ? Number(text) : undefined;
}

/**
 * Returns the stronger of two levels. `all` outranks any number, since a larger number could never be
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

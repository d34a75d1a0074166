/**
 * How durable a write has to be before it is answered.
 *
 *   memory   accepted by the primary: not synced yet, not readable yet
 *   local    synced by the primary
 *   step     also synced and readable on every replica that is in step (caught up, and holding a lease)
 *   <n>      synced also by n replicas
 *   all      synced also by every other member
 *
 * The levels <n> and `all` include `step`: they also wait for the replicas that are in step.
 */
export type AckLevel = 'memory' | 'local' | 'step' | 'all' | number;

/** The levels that guarantee a sync, for writes that must not be lost. */
export type SyncedAck = Exclude<AckLevel, 'memory'>;

/** The durability that a write has reached. A number counts the replicas that have synced it. */
export type ReachedAck = 'memory' | 'local' | number;

/**
 * Matches an ack level that is a number of replicas. Four digits are enough for the largest possible cluster.
 */
const COUNT_PATTERN = /^[1-9]\d{0,3}$/;

export const SYNCED_ACK_EXPECTED = 'local, step, all, or a number of replicas from 1 on';
export const ACK_LEVEL_EXPECTED = `memory, ${SYNCED_ACK_EXPECTED}`;

/** Returns undefined if the text names no level. The caller reports the error. */
export function parseAckLevel(text: string): AckLevel | undefined {
  if (text === 'memory' || text === 'local' || text === 'step' || text === 'all') return text;
  return COUNT_PATTERN.test(text) ? Number(text) : undefined;
}

/**
 * Returns the stronger of two ack levels. `all` counts as stronger than any number, because no write can be
 * confirmed by more than all replicas.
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

/**
 * How durable a write must be before the client gets its response.
 *
 *   memory   The primary has accepted it. It is not synced or readable yet.
 *   local    The primary has synced it.
 *   step     Like `local`, and every replica that is in step has synced it and can serve it.
 *   <n>      Like `step`, and at least n replicas have synced it.
 *   all      Like `step`, and all members have synced it.
 */
export type AckLevel = 'memory' | 'local' | 'step' | 'all' | number;

export type SyncedAck = Exclude<AckLevel, 'memory'>;

/** The durability that a write has reached. A number says how many replicas have synced the write. */
export type ReachedAck = 'memory' | 'local' | number;

/** Four digits are enough for the largest possible cluster. */
const COUNT_PATTERN = /^[1-9]\d{0,3}$/;

export const SYNCED_ACK_EXPECTED = 'local, step, all, or a number of replicas from 1 on';
export const ACK_LEVEL_EXPECTED = `memory, ${SYNCED_ACK_EXPECTED}`;

/** Returns undefined if the text is invalid. */
export function parseAckLevel(text: string): AckLevel | undefined {
  if (text === 'memory' || text === 'local' || text === 'step' || text === 'all') return text;
  return COUNT_PATTERN.test(text) ? Number(text) : undefined;
}

/** `all` counts as stronger than any number, because no write can be confirmed by more than all replicas. */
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

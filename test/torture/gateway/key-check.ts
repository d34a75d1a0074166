/** Judges the final value of a key that one client wrote, call after call, through one gateway. */
import type { Finding } from '../checks/history-check.ts';

/** A write is `unknown` if the gateway said so or closed the connection, and `abandoned` if its client hung up. */
export type Outcome = 'acknowledged' | 'refused' | 'unknown' | 'abandoned';

export interface Write {
  /** A key gets either INCR alone, or SET and DEL. */
  readonly command: readonly [name: 'SET' | 'DEL' | 'INCR', key: string, ...value: string[]];
  readonly outcome: Outcome;
  /** Says when and how the write was sent, for the report of a finding. */
  readonly detail: string;
}

/** @param writes all writes of the key, in the order in which they were sent. */
export function checkKey(key: string, value: string | null, writes: readonly Write[]): Finding | undefined {
  const kind =
    writes[0]!.command[0] === 'INCR' ? checkCount(Number(value), writes) : checkValue(value, writes);
  if (kind === undefined) return undefined;
  const story = writes.map(
    ({ command, outcome, detail }) => `${command.toSpliced(1, 1).join(' ')} ${outcome} (${detail})`,
  );
  return { kind, key, detail: `is ${value} after ${story.join('; ')}` };
}

function checkCount(count: number, writes: readonly Write[]): Finding['kind'] | undefined {
  if (count < writes.filter(isAcknowledged).length) return 'lost';
  return count <= writes.filter(mayHaveEffect).length ? undefined : 'phantom';
}

function checkValue(value: string | null, writes: readonly Write[]): Finding['kind'] | undefined {
  const source = writes.findLastIndex(
    (write) => mayHaveEffect(write) && (write.command[2] ?? null) === value,
  );
  if (source === -1 && value !== null) return 'phantom';
  if (source >= writes.findLastIndex(isAcknowledged)) return undefined;
  return source === -1 ? 'lost' : 'stale';
}

function isAcknowledged({ outcome }: Write): boolean {
  return outcome === 'acknowledged';
}

function mayHaveEffect({ outcome }: Write): boolean {
  return outcome !== 'refused';
}

/**
 * Judges the final value of each string, and of each member of a collection. One client writes such a value, call
 * after call, through one gateway. Only a counter may have several writers, because its order does not matter.
 */
import type { Finding } from '../checks/history-check.ts';
import { type Command, NO_MEMBER, effectOf } from './data-types.ts';

/** The report of a finding shows this many of the last writes. A hot counter has thousands. */
const STORY_WRITES_MAX = 20;

/** A write is `unknown` if the gateway said so or closed the connection, and `abandoned` if its client hung up. */
export type Outcome = 'acknowledged' | 'refused' | 'unknown' | 'abandoned';

export interface Write {
  /** A string or member is either incremented alone, or set and removed. */
  readonly command: Command;
  readonly outcome: Outcome;
  /** Says when and how the write was sent, for the report of a finding. */
  readonly detail: string;
}

/**
 * @param members what the key holds. A string is the value of `NO_MEMBER`.
 * @param writes all writes of the key. Those of one member are in the order in which they were sent.
 */
export function checkKey(
  key: string,
  members: ReadonlyMap<string, string>,
  writes: readonly Write[],
): Finding[] {
  const writesByMember = Map.groupBy(writes, ({ command }) => effectOf(command).member);
  return [...new Set([...writesByMember.keys(), ...members.keys()])].flatMap((member) => {
    const value = members.get(member) ?? null;
    const ownWrites = writesByMember.get(member) ?? [];
    const isCounter = ownWrites.some(({ command }) => effectOf(command).kind === 'increment');
    const kind = isCounter ? checkCount(Number(value), ownWrites) : checkValue(value, ownWrites);
    if (kind === undefined) return [];
    const name = member === NO_MEMBER ? key : `${key} ${member}`;
    return { kind, key: name, detail: `is ${value} after ${storyOf(ownWrites)}` };
  });
}

function checkCount(count: number, writes: readonly Write[]): Finding['kind'] | undefined {
  if (count < writes.filter(isAcknowledged).length) return 'lost';
  return count <= writes.filter(mayHaveEffect).length ? undefined : 'phantom';
}

function checkValue(value: string | null, writes: readonly Write[]): Finding['kind'] | undefined {
  const source = writes.findLastIndex((write) => {
    const effect = effectOf(write.command);
    return mayHaveEffect(write) && effect.kind === 'assign' && effect.value === value;
  });
  if (source === -1 && value !== null) return 'phantom';
  if (source >= writes.findLastIndex(isAcknowledged)) return undefined;
  return source === -1 ? 'lost' : 'stale';
}

function storyOf(writes: readonly Write[]): string {
  const last = writes
    .slice(-STORY_WRITES_MAX)
    .map(({ command, outcome, detail }) => `${command.toSpliced(1, 1).join(' ')} ${outcome} (${detail})`);
  const count = `${writes.length} writes, ${writes.filter(isAcknowledged).length} of them acknowledged`;
  return [count, ...last].join('; ');
}

function isAcknowledged({ outcome }: Write): boolean {
  return outcome === 'acknowledged';
}

function mayHaveEffect({ outcome }: Write): boolean {
  return outcome !== 'refused';
}

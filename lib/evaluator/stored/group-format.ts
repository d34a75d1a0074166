/** Converts between the consumer groups of a stream and their stored form, which is format 4 of FORMAT.md. */
import { markedTypeOf } from '../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import { decodeBytes, encodeBytes, expectForm, textOf } from './stored-value.ts';

/** What the head of a stream keeps once it has a group. */
export interface Ledger {
  entriesAdded: number;
  maxDeletedId: Bytes;
  /** There is at least one group. They stand in the order of their names. */
  readonly groups: GroupHead[];
}

export interface GroupHead {
  readonly name: Bytes;
  lastId: Bytes;
  entriesRead: number | null;
  consumerCount: number;
  pendingCount: number;
}

export interface Consumer {
  readonly name: Bytes;
  readonly seenMs: number;
  /** This is -1 until the consumer has got an entry. */
  readonly activeMs: number;
  readonly pendingCount: number;
  /** None of the consumer's pending entries has a lower id. */
  readonly lowestId: Bytes;
}

export interface PendingEntry {
  readonly id: Bytes;
  readonly consumer: Bytes;
  readonly deliveredMs: number;
  readonly deliveryCount: number;
}

export const STREAM_ID = /^\d{1,20}-\d{1,20}$/;

/** Returns the number of lines that these groups have in front of the entries. */
export function countGroupLines(groups: readonly GroupHead[]): number {
  return groups.reduce((count, { consumerCount, pendingCount }) => count + consumerCount + pendingCount, 0);
}

/** The last id has another name than in format 3, so that earlier releases refuse the stream. */
export function ledgerFields(
  lastId: Bytes,
  { entriesAdded, maxDeletedId, groups }: Ledger,
): Record<string, unknown> {
  const tuples = groups.map(({ name, lastId: groupId, entriesRead, consumerCount, pendingCount }) => [
    JSON.parse(encodeBytes(name)) as unknown,
    groupId,
    entriesRead,
    consumerCount,
    pendingCount,
  ]);
  return { groupLines: countGroupLines(groups), topId: lastId, entriesAdded, maxDeletedId, groups: tuples };
}

/** Takes fields in whose strings each character is one byte. @throws SyntaxError. */
export function ledgerIn({
  groupLines,
  entriesAdded,
  maxDeletedId,
  groups: tuples,
}: Record<string, unknown>): Ledger {
  expectForm(isCount(entriesAdded) && isId(maxDeletedId) && Array.isArray(tuples) && tuples.length > 0);
  const groups = tuples.map((tuple: unknown): GroupHead => {
    const [name, lastId, entriesRead, consumerCount, pendingCount] = itemsOf(tuple, 5);
    expectForm(isId(lastId) && (entriesRead === null || isAmount(entriesRead)));
    expectForm(isCount(consumerCount) && isCount(pendingCount));
    return {
      name: typeof name === 'string' ? name : decodeBytes(name),
      lastId,
      entriesRead,
      consumerCount,
      pendingCount,
    };
  });
  expectForm(groupLines === countGroupLines(groups));
  return { entriesAdded, maxDeletedId, groups };
}

/** Reads only the groups of a stored stream. Any other value, and a damaged stream, has none. */
export function groupsIn(stored: string | undefined): readonly GroupHead[] {
  if (stored === undefined || markedTypeOf(stored) !== 'stream') return [];
  const start = stored.indexOf('"groupLines":', stored.lastIndexOf('\n]'));
  if (start === -1) return [];
  try {
    return ledgerIn(JSON.parse(`{${stored.slice(start)}`) as Record<string, unknown>).groups;
  } catch (error) {
    if (error instanceof SyntaxError) return [];
    throw error;
  }
}

export function encodeConsumer({ name, seenMs, activeMs, pendingCount, lowestId }: Consumer): Bytes {
  return `[${encodeBytes(name)},${seenMs},${activeMs},${pendingCount},"${lowestId}"]`;
}

/** @throws SyntaxError. */
export function decodeConsumer(line: Bytes): Consumer {
  const [name, seenMs, activeMs, pendingCount, lowestId] = itemsOf(JSON.parse(textOf(line)), 5);
  expectForm(
    isCount(seenMs) && (isCount(activeMs) || activeMs === -1) && isCount(pendingCount) && isId(lowestId),
  );
  return { name: decodeBytes(name), seenMs, activeMs, pendingCount, lowestId };
}

export function encodePending({ id, consumer, deliveredMs, deliveryCount }: PendingEntry): Bytes {
  return `["${id}",${encodeBytes(consumer)},${deliveredMs},${deliveryCount}]`;
}

/** @throws SyntaxError. */
export function decodePending(line: Bytes): PendingEntry {
  const [id, consumer, deliveredMs, deliveryCount] = itemsOf(JSON.parse(textOf(line)), 4);
  expectForm(isId(id) && isCount(deliveredMs) && isAmount(deliveryCount));
  return { id, consumer: decodeBytes(consumer), deliveredMs, deliveryCount };
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** A client may set such a number to any 64-bit integer. */
function isAmount(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 0;
}

function isId(value: unknown): value is Bytes {
  return typeof value === 'string' && STREAM_ID.test(value);
}

function itemsOf(value: unknown, count: number): readonly unknown[] {
  expectForm(Array.isArray(value) && value.length === count);
  return value;
}

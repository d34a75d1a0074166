/** Converts between the consumer groups of a stream and their stored form, which is format 4 of FORMAT.md. */
import { markedTypeOf } from '../../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import { decodeBytes, encodeBytes, expectForm, textOf } from './stored-value.ts';

/** The metadata in the root of a stream with consumer groups. */
export interface StreamMetadata {
  entriesAdded: number;
  maxDeletedId: Bytes;
  /** Sorted by name, and never empty. */
  readonly groups: GroupHeader[];
}

export interface GroupHeader {
  readonly name: Bytes;
  lastId: Bytes;
  entriesRead: number | null;
  consumerCount: number;
  pendingCount: number;
}

export interface Consumer {
  readonly name: Bytes;
  readonly seenMs: number;
  /** When the consumer last read or claimed a new entry (`active-time`), or -1 if it never has. */
  readonly activeMs: number;
  readonly pendingCount: number;
  /** A lower bound for the ids of the consumer's pending entries. */
  readonly lowestId: Bytes;
}

export interface PendingEntry {
  readonly id: Bytes;
  readonly consumer: Bytes;
  readonly deliveredMs: number;
  readonly deliveryCount: number;
}

export const STREAM_ID = /^\d{1,20}-\d{1,20}$/;

export function countGroupLines(groups: readonly GroupHeader[]): number {
  return groups.reduce((count, { consumerCount, pendingCount }) => count + consumerCount + pendingCount, 0);
}

/** Returns the root's JSON fields, where `lastId` is stored as `topId`. */
export function metadataFields(
  lastId: Bytes,
  { entriesAdded, maxDeletedId, groups }: StreamMetadata,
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

/**
 * The JSON must have been decoded as Latin-1, so that each character of a group's name is one byte.
 * @throws SyntaxError if a field is missing or malformed.
 */
export function metadataIn({
  groupLines,
  entriesAdded,
  maxDeletedId,
  groups: tuples,
}: Record<string, unknown>): StreamMetadata {
  expectForm(isCount(entriesAdded) && isId(maxDeletedId) && Array.isArray(tuples) && tuples.length > 0);
  const groups = tuples.map((tuple: unknown): GroupHeader => {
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

/**
 * Returns the consumer groups of a stored stream without decoding its entries. Returns no groups for another
 * type or a corrupt stream.
 */
export function groupsIn(stored: string | undefined): readonly GroupHeader[] {
  if (stored === undefined || markedTypeOf(stored) !== 'stream') return [];
  const start = stored.indexOf('"groupLines":', stored.lastIndexOf('\n]'));
  if (start === -1) return [];
  try {
    return metadataIn(JSON.parse(`{${stored.slice(start)}`) as Record<string, unknown>).groups;
  } catch (error) {
    if (error instanceof SyntaxError) return [];
    throw error;
  }
}

export function encodeConsumer({ name, seenMs, activeMs, pendingCount, lowestId }: Consumer): Bytes {
  return `[${encodeBytes(name)},${seenMs},${activeMs},${pendingCount},"${lowestId}"]`;
}

/** @throws SyntaxError if the line is malformed. */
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

/** @throws SyntaxError if the line is malformed. */
export function decodePending(line: Bytes): PendingEntry {
  const [id, consumer, deliveredMs, deliveryCount] = itemsOf(JSON.parse(textOf(line)), 4);
  expectForm(isId(id) && isCount(deliveredMs) && isAmount(deliveryCount));
  return { id, consumer: decodeBytes(consumer), deliveredMs, deliveryCount };
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** Unlike `isCount`, allows unsafe integers: clients can set counters such as ENTRIESREAD to 64 bits. */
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

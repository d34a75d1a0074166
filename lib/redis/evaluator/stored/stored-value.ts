/** Converts between the values that Redis clients see and those that nodes store, as FORMAT.md describes. */
import { isUtf8 } from 'node:buffer';
import {
  COLLECTION_MARK,
  type CollectionType,
  type MarkedType,
  markedTypeOf,
  typeMarkOf,
} from '../../../protocol/collection-mark.ts';
import { type Bytes, ReplyError, bytesOfText } from '../resp/reply.ts';
import { plainKey } from './qualified-key.ts';

/**
 * What each collection type stores per member: the field's value in a hash, nothing in a set, the score in a
 * sorted set.
 */
export interface Contents {
  readonly hash: Bytes;
  readonly set: true;
  readonly zset: number;
}

export type Members<Type extends CollectionType = CollectionType> = Map<Bytes, Contents[Type]>;

export interface Collection {
  readonly type: CollectionType;
  readonly members: Members;
}

const STRING_MARK = typeMarkOf('string');
const NOT_ASCII = /[\x80-\uffff]/;
const SHOWN_KEY_BYTES_MAX = 200;

export function wrongType(): ReplyError {
  return new ReplyError('WRONGTYPE Operation against a key holding the wrong kind of value');
}

/** Quotes a key for a message: truncated, and with unprintable bytes in hex. */
export function quotedKey(key: Bytes): string {
  const escape = (byte: string): string => `\\x${Buffer.from(byte, 'latin1').toString('hex')}`;
  return `'${plainKey(key)
    .slice(0, SHOWN_KEY_BYTES_MAX)
    .replaceAll(/[^ -~]/g, escape)}'`;
}

export function typeOf(stored: Bytes): MarkedType | 'string' {
  return stored.startsWith(COLLECTION_MARK) ? (markedTypeOf(stored) ?? 'string') : 'string';
}

export function encodeString(value: Bytes): Bytes {
  return value.startsWith(COLLECTION_MARK) ? STRING_MARK + value : value;
}

/** @throws ReplyError if the value is a collection. */
export function decodeString(stored: Bytes): Bytes {
  if (typeOf(stored) !== 'string') throw wrongType();
  return stored.startsWith(STRING_MARK) ? stored.slice(STRING_MARK.length) : stored;
}

export function encodeCollection({ type, members }: Collection): Bytes {
  const lines: Bytes[] = [];
  for (const [member, content] of members) lines.push(encodeMember(member, content));
  return joinMembers(type, lines);
}

export function encodeMember(member: Bytes, content: Contents[CollectionType]): Bytes {
  if (content === true) return encodeBytes(member);
  const encoded = typeof content === 'string' ? encodeBytes(content) : JSON.stringify(scoreInJson(content));
  return `[${encodeBytes(member)},${encoded}]`;
}

/** Joins members encoded by `encodeMember` into the stored value of a small collection or a leaf page. */
export function joinMembers(type: CollectionType, lines: readonly Bytes[]): Bytes {
  return `${typeMarkOf(type)}[\n${lines.join(',\n')}\n]}`;
}

/** Decodes a small collection or a leaf page (format 1 in FORMAT.md). @throws SyntaxError. */
export function decodeMembers(type: CollectionType, stored: Bytes): Members {
  const text = textOf(stored).trimEnd();
  const entries: unknown = JSON.parse(text.slice(typeMarkOf(type).length, -1));
  expectForm(
    text.startsWith(typeMarkOf(type)) && text.endsWith('}') && Array.isArray(entries) && entries.length > 0,
  );
  const members: Members = new Map();
  for (const entry of entries) {
    if (type === 'set') members.set(decodeBytes(entry), true);
    else {
      expectForm(Array.isArray(entry) && entry.length === 2);
      members.set(decodeBytes(entry[0]), type === 'hash' ? decodeBytes(entry[1]) : decodeScore(entry[1]));
    }
  }
  expectForm(members.size === entries.length);
  return members;
}

export function damageMessage(key: Bytes, type: string): string {
  return `ERR the ${type} ${quotedKey(key)} is damaged: delete it, or undo to before the damage`;
}

/**
 * Encodes bytes as JSON: valid UTF-8 as a string, and anything else as `{"base64":"..."}`.
 *
 * Input and output both have one character per byte. UTF-8 need not be decoded first, because
 * `JSON.stringify` leaves the characters 128 to 255 unchanged.
 */
export function encodeBytes(bytes: Bytes): Bytes {
  if (!NOT_ASCII.test(bytes)) return JSON.stringify(bytes);
  const buffer = Buffer.from(bytes, 'latin1');
  return JSON.stringify(isUtf8(buffer) ? bytes : { base64: buffer.toString('base64') });
}

export function scoreInJson(score: number): number | string {
  if (Number.isFinite(score)) return score;
  return score > 0 ? 'inf' : '-inf';
}

export function textOf(stored: Bytes): string {
  if (!NOT_ASCII.test(stored)) return stored;
  const buffer = Buffer.from(stored, 'latin1');
  expectForm(isUtf8(buffer));
  return buffer.toString();
}

export function decodeBytes(encoded: unknown): Bytes {
  if (typeof encoded === 'string') return NOT_ASCII.test(encoded) ? bytesOfText(encoded) : encoded;
  const base64 = (encoded as { readonly base64?: unknown } | null)?.base64;
  expectForm(typeof base64 === 'string');
  const buffer = Buffer.from(base64, 'base64');
  expectForm(buffer.toString('base64') === base64);
  return buffer.toString('latin1');
}

export function decodeScore(encoded: unknown): number {
  if (typeof encoded === 'number') return encoded;
  expectForm(encoded === 'inf' || encoded === '-inf');
  return encoded === 'inf' ? Infinity : -Infinity;
}

export function expectForm(isRight: boolean): asserts isRight {
  if (!isRight) throw new SyntaxError('the value does not have the form of a collection');
}

/**
 * Checks a value that `set`, `edit` or an import is about to write. A gateway reads a collection only in the layout of
 * lib/redis/evaluator/stored/FORMAT.md, but tools such as jq lay JSON out in their own way.
 */
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Bytes, ReplyError, bytesOfText } from '../evaluator/resp/reply.ts';
import { isCount, metadataIn } from '../evaluator/stored/group-format.ts';
import { bytesOfValue } from '../evaluator/stored/key-layout.ts';
import {
  EMPTY_ROOT,
  decodeEntry,
  decodeSequenceRoot,
  encodeElement,
  encodeEntry,
  encodeSequenceRoot,
} from '../evaluator/stored/sequence-format.ts';
import { Sequence } from '../evaluator/stored/sequence.ts';
import {
  decodeBytes,
  decodeMembers,
  encodeCollection,
  expectForm,
} from '../evaluator/stored/stored-value.ts';
import { parseId } from '../evaluator/commands/stream-ids.ts';
import { prefixOfHashedKey } from '../protocol/collection-document.ts';
import {
  COLLECTION_MARK,
  type MarkedType,
  isSequenceType,
  markedTypeOf,
  typeMarkOf,
} from '../../protocol/collection-mark.ts';
import { type DocumentShape, parseJsonObject } from '../../protocol/json-document.ts';
import { beginsLikeRoot, isPageKey } from '../../protocol/pages.ts';
import { type Value, valueOf } from '../../protocol/value.ts';
import { areSound, layOutGroups, wholeGroupsOf } from './stream-groups.ts';

/** Matches the start of a JSON object up to its first name, or up to the last one if `jq -S` has sorted a stream. */
const OPENING = /^\s*\{\s*(?:(?:"lastId"|"entriesAdded"[^]*?"topId")\s*:\s*"[^"]*"\s*,\s*)?("[^"]*")\s*:/;

/** The deepest part of a collection is a binary string within a member. */
const SHAPE: DocumentShape = { depthMax: 4, entriesMax: LIMITS.valueBytesMax / 2 };

/** The end of a consumer's line: a lower bound of its pending ids, which `laidOut` may raise. */
const LOWER_BOUND = /(?<=\d),"\d+-\d+"\](?=,?\n)/g;

const ADVICE: Readonly<Record<MarkedType, string>> = {
  hash: 'each name and value needs quotation marks, and no name may stand twice',
  set: 'each member needs quotation marks, and none may stand twice',
  zset: 'each member needs quotation marks and a number as its score, and none may stand twice',
  list: 'each element needs quotation marks',
  stream:
    'each entry is an id with names and values in quotation marks, and the ids rise to at most "lastId"',
};
const GROUPS_ADVICE =
  'the lines of its consumer groups come first, in the numbers that "groups" gives; ' +
  'each entry is an id with names and values in quotation marks, and the ids rise to at most "topId"';

/**
 * Returns a collection in the layout that a gateway writes, and any other value as it is.
 * @throws ShiplogError `bad-request` if the value begins like a collection, but is none.
 */
export function storedFormOf(key: string, value: Value): Value {
  if (!value.includes(COLLECTION_MARK.slice(1))) return value;
  const bytes = bytesOfValue(value);
  const content = withoutName(key, bytes);
  const type = markedTypeOf(`{${OPENING.exec(content)?.[1] ?? ''}:`);
  // The primary checks roots and pages itself.
  if (type === undefined || beginsLikeRoot(content) || isPageKey(key)) return value;
  try {
    const name = bytes.slice(0, bytes.length - content.length);
    return valueOf(Buffer.from(name + laidOut(type, content), 'latin1'));
  } catch (error) {
    if (![SyntaxError, ReplyError, ShiplogError].some((kind) => error instanceof kind)) throw error;
    const ofEmpty = type === 'stream' ? '' : `; to empty the ${type}, delete its key`;
    const advice = type === 'stream' && content.includes('"topId"') ? GROUPS_ADVICE : ADVICE[type];
    const message = `the text is no longer a valid ${type}, so nothing was written: ${advice}${ofEmpty}`;
    throw new ShiplogError('bad-request', message, { cause: error });
  }
}

/** Works like `storedFormOf`, but keeps every byte of an unedited export. */
export function importedFormOf(key: string, value: string): Value {
  const stored = storedFormOf(key, value);
  const isSame =
    stored === value || String(stored).replace(LOWER_BOUND, '') === value.replace(LOWER_BOUND, '');
  return isSame ? value : stored;
}

/** A gateway stores a long key under its hash, and puts the real name into the first line of the value. */
export function withoutName(key: string, value: string): string {
  return prefixOfHashedKey(key) === undefined ? value : value.slice(value.indexOf('\n') + 1);
}

/** @throws SyntaxError, ShiplogError for invalid JSON, or ReplyError for a stream's id. */
function laidOut(type: MarkedType, content: Bytes): Bytes {
  const { lastId, ...fields } = parseJsonObject(Buffer.from(content, 'latin1'), 'the value', SHAPE);
  if (type === 'stream' && lastId === undefined && 'groups' in fields) return withGroups(fields);
  const [members, ...others] = Object.values(fields);
  expectForm(Array.isArray(members) && others.length === 0 && (type === 'stream' || lastId === undefined));
  if (!isSequenceType(type)) {
    const compact = bytesOfText(`${typeMarkOf(type)}${JSON.stringify(members)}}`);
    return encodeCollection({ type, members: decodeMembers(type, compact) });
  }
  const back =
    type === 'list' ? members.map((each) => encodeElement(decodeBytes(each))) : entryLines(members, lastId);
  const stored = encodeSequenceRoot(type, { ...EMPTY_ROOT, back, lastId: lastId as Bytes | undefined });
  // The gateway's own decoder has the last word.
  decodeSequenceRoot(type, stored);
  return stored;
}

/** @throws SyntaxError, or ReplyError for a damaged line or an id. */
function withGroups(document: Readonly<Record<string, unknown>>): Bytes {
  const { groupLines, topId, entriesAdded, maxDeletedId, groups, ...rest } = document;
  const [members, ...others] = Object.values(rest);
  expectForm(
    Array.isArray(members) && others.length === 0 && isCount(groupLines) && groupLines <= members.length,
  );
  const entries = entryLines(members.slice(groupLines), topId);
  const givenLines = members.slice(0, groupLines).map((line) => bytesOfText(JSON.stringify(line)));
  const fields = bytesOfText(JSON.stringify({ groupLines, entriesAdded, maxDeletedId, groups }));
  const metadata = metadataIn(JSON.parse(fields) as Record<string, unknown>);
  const root = { ...EMPTY_ROOT, lastId: topId as Bytes };
  const given = encodeSequenceRoot('stream', { ...root, back: givenLines, metadata });
  const whole = wholeGroupsOf(new Sequence('', 'stream', given, () => undefined));
  expectForm(areSound(whole) && parseId(metadata.maxDeletedId) >= 0n);
  const { headers, lines } = layOutGroups(whole);
  // Redis refuses a stream that has more entries than were ever added.
  const counts = { ...metadata, entriesAdded: Math.max(metadata.entriesAdded, entries.length) };
  return encodeSequenceRoot('stream', {
    ...root,
    back: lines.concat(entries),
    metadata: { ...counts, groups: headers },
  });
}

/** A gateway finds an entry by a binary search, so the ids have to rise. */
function entryLines(members: readonly unknown[], lastId: unknown): readonly Bytes[] {
  const entries = members.map((member) => decodeEntry(bytesOfText(JSON.stringify(member))));
  const ids = entries.map(({ id }) => parseId(id));
  expectForm(typeof lastId === 'string');
  expectForm(ids.every((id, index) => id > (ids[index - 1] ?? 0n) && id <= parseId(lastId)));
  return entries.map(encodeEntry);
}

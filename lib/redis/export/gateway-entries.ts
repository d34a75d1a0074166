/**
 * Turns the rows of an export into the keys that a client of the gateway sees.
 *
 * The pages of a large collection follow its root in the order of their ids, mixed with orphans. Only the
 * index pages tell which of them count, and those may come last. So the pages of one root stay in memory
 * until its last.
 */
import { ShiplogError } from '../../base/errors.ts';
import { type CollectionType, type MarkedType, isSequenceType } from '../../protocol/collection-mark.ts';
import { isAmongPages, isPageKey, splitPageKey } from '../../protocol/pages.ts';
import type { RowDocument } from '../../protocol/row.ts';
import { isRoot, pageIdOf } from '../evaluator/stored/page-refs.ts';
import { memberTreeOf } from '../evaluator/stored/member-map.ts';
import type { PageSource } from '../evaluator/stored/page-tree.ts';
import { decodeElement, decodeEntry } from '../evaluator/stored/sequence-format.ts';
import { Sequence } from '../evaluator/stored/sequence.ts';
import { decodeString, scoreInJson, typeOf } from '../evaluator/stored/stored-value.ts';
import { type Bytes, ReplyError, bytesOfText } from '../evaluator/resp/reply.ts';
import { KeyLayout, latin1Of } from '../evaluator/stored/key-layout.ts';
import type { StreamMetadata } from '../evaluator/stored/group-format.ts';
import { type WholeGroup, wholeGroupsOf } from '../collections/stream-groups.ts';

/** The arguments with which Redis' command for adding takes one member, such as a field and its value. */
export type MemberArguments = readonly Bytes[];

export type GatewayEntry = { readonly key: Bytes; readonly expiresAtMs: number | undefined } & (
  | { readonly type: 'string'; readonly value: Bytes }
  | CollectionContent
);

export interface CollectionContent {
  readonly type: MarkedType;
  /** This decodes the members as it goes, and throws a ShiplogError if the collection is damaged. */
  readonly members: Iterable<MemberArguments>;
  /** Only a stream has a last id. */
  readonly lastId?: Bytes | undefined;
  readonly groups?: GroupsContent | undefined;
}

export interface GroupsContent extends Readonly<Omit<StreamMetadata, 'groups'>> {
  readonly groups: readonly WholeGroup[];
}

interface StoredEntry {
  readonly storedKey: string;
  readonly key: Bytes;
  readonly value: Bytes;
  readonly expiresAtMs: number | undefined;
  /** The pages that have come so far, by their ids. As Buffers, they don't count towards the limit of the heap. */
  readonly pages: Map<string, Buffer>;
}

const KEY_HASH = /^[0-9a-f]{64}$/;
/** A slice spans several leaves, because a sequence keeps a leaf in memory that was read alone. */
const SLICE_MEMBERS = 2_048;

/**
 * @param rows are in the order of their keys, which all begin with `prefix`.
 * @throws ShiplogError `export-incomplete` for a damaged row.
 */
export async function* gatewayEntries(
  rows: AsyncIterable<RowDocument>,
  prefix: string,
): AsyncGenerator<GatewayEntry, void> {
  const layout = new KeyLayout(prefix);
  // A rare key sorts between a root and its pages, and may be a root itself.
  const roots: StoredEntry[] = [];
  for await (const row of rows) {
    while (roots.length > 0 && !isAmongPages(row.key, roots.at(-1)!.storedKey)) yield entryOf(roots.pop()!);
    if (isPageKey(row.key)) {
      const { rootKey, id } = splitPageKey(row.key);
      roots.find(({ storedKey }) => storedKey === rootKey)?.pages.set(id, bytesIn(row));
      continue;
    }
    const stored = storedEntryOf(row, layout);
    if (isRoot(stored.value)) roots.push(stored);
    else yield entryOf(stored);
  }
  yield* roots.map(entryOf);
}

function bytesIn({ value, base64 }: RowDocument): Buffer {
  return value === undefined ? Buffer.from(base64, 'base64') : Buffer.from(value);
}

function storedEntryOf(row: RowDocument, layout: KeyLayout): StoredEntry {
  const { prefix, hashedPrefix } = layout;
  const bytes = bytesIn(row);
  const isHashed = row.key.startsWith(hashedPrefix) && KEY_HASH.test(row.key.slice(hashedPrefix.length));
  const key = isHashed ? hashedKeyIn(row.key, bytes, layout) : bytesOfText(row.key.slice(prefix.length));
  return {
    storedKey: row.key,
    key,
    value: isHashed ? layout.valueIn(key, bytes) : latin1Of(bytes),
    expiresAtMs: row.expires === undefined ? undefined : Date.parse(row.expires),
    pages: new Map(),
  };
}

function hashedKeyIn(storedKey: string, value: Buffer, layout: KeyLayout): Bytes {
  const key = layout.keyIn(storedKey, value);
  if (key !== undefined) return key;
  throw damaged(storedKey, 'its value does not begin with the key that has this hash');
}

function entryOf(stored: StoredEntry): GatewayEntry {
  const { key, value, expiresAtMs } = stored;
  const type = typeOf(value);
  if (type === 'string') return { key, expiresAtMs, type, value: decodeString(value) };
  if (!isSequenceType(type)) {
    return { key, expiresAtMs, type, members: checked(stored, membersOf(type, stored)) };
  }
  try {
    const sequence = new Sequence(key, type, value, pageSourceOf(stored));
    return {
      key,
      expiresAtMs,
      type,
      members: checked(stored, membersInOrder(sequence)),
      lastId: sequence.lastId,
      groups: sequence.metadata && { ...sequence.metadata, groups: wholeGroupsOf(sequence) },
    };
  } catch (error) {
    throw explained(stored, error);
  }
}

function* membersOf(type: CollectionType, stored: StoredEntry): Generator<MemberArguments, void> {
  const tree = memberTreeOf(stored.key, type, stored.value, pageSourceOf(stored));
  for (const members of tree.read(tree.leaves((level) => level))) {
    for (const [name, content] of members) {
      if (content === true) yield [name];
      else yield typeof content === 'string' ? [name, content] : [String(scoreInJson(content)), name];
    }
  }
}

function* membersInOrder(sequence: Sequence): Generator<MemberArguments, void> {
  const argumentsOf = (line: Bytes): MemberArguments => {
    if (sequence.type === 'list') return [decodeElement(line)];
    const { id, fields } = decodeEntry(line);
    return [id, ...fields];
  };
  for (let start = 0; start < sequence.size; start += SLICE_MEMBERS) {
    for (const line of sequence.slice(start, start + SLICE_MEMBERS)) {
      yield sequence.decoding(() => argumentsOf(line));
    }
  }
}

function pageSourceOf({ storedKey, pages }: StoredEntry): PageSource {
  const pageOf = (id: string): Bytes => {
    const page = pages.get(id)?.toString('latin1');
    if (page !== undefined && pageIdOf(page) === id) return page;
    throw damaged(storedKey, `its page ${id} is ${page === undefined ? 'missing' : 'altered'}`);
  };
  return (ids) => ids.map(pageOf);
}

function* checked(stored: StoredEntry, members: Iterable<MemberArguments>): Generator<MemberArguments, void> {
  try {
    yield* members;
  } catch (error) {
    throw explained(stored, error);
  }
}

/** Turns the codec's error for a damaged value into that of the export. */
function explained({ storedKey, value }: StoredEntry, error: unknown): unknown {
  return error instanceof ReplyError ? damaged(storedKey, `it is no valid ${typeOf(value)}`, error) : error;
}

function damaged(storedKey: string, reason: string, cause?: unknown): ShiplogError {
  const message = `${JSON.stringify(storedKey)} is damaged: ${reason}; delete it, or undo to before the damage`;
  return new ShiplogError('export-incomplete', message, { cause });
}

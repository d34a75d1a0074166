/**
 * Turns the rows of an export into the keys that a client of the gateway sees.
 *
 * The pages of a large collection follow its head in the order of their ids, mixed with orphans. Only the index
 * pages tell which of them count, and those may come last. So the pages of one head stay in memory until its last.
 */
import { ShiplogError } from '../../base/errors.ts';
import { type CollectionType, isSequenceType } from '../../protocol/collection-mark.ts';
import { isAmongPages, isPageKey, splitPageKey } from '../../protocol/pages.ts';
import type { RowDocument } from '../../protocol/row.ts';
import { isHead, pageIdOf } from '../../evaluator/stored/page-refs.ts';
import { memberTreeOf } from '../../evaluator/stored/member-map.ts';
import { type Members, decodeString, typeOf } from '../../evaluator/stored/stored-value.ts';
import { type Bytes, ReplyError, bytesOfText } from '../../evaluator/resp/reply.ts';
import { KeyLayout, latin1Of } from '../../evaluator/stored/key-layout.ts';

export type GatewayEntry = { readonly key: Bytes; readonly expiresAtMs: number | undefined } & (
  | { readonly type: 'string'; readonly value: Bytes }
  /** `leaves` decodes the members as it goes, and throws a ShiplogError if the collection is damaged. */
  | { readonly type: CollectionType; readonly leaves: Iterable<Members> }
);

interface StoredEntry {
  readonly storedKey: string;
  readonly key: Bytes;
  readonly value: Bytes;
  readonly expiresAtMs: number | undefined;
  /** The pages that have come so far, by their ids. */
  readonly pages: Map<string, Bytes>;
}

const KEY_HASH = /^[0-9a-f]{64}$/;

/**
 * @param rows are in the order of their keys, which all begin with `prefix`.
 * @throws ShiplogError `export-incomplete` for a damaged row.
 */
export async function* gatewayEntries(
  rows: AsyncIterable<RowDocument>,
  prefix: string,
): AsyncGenerator<GatewayEntry, void> {
  const layout = new KeyLayout(prefix);
  // A rare key sorts between a head and its pages, and may be a head itself.
  const heads: StoredEntry[] = [];
  for await (const row of rows) {
    while (heads.length > 0 && !isAmongPages(row.key, heads.at(-1)!.storedKey)) yield entryOf(heads.pop()!);
    if (isPageKey(row.key)) {
      const { headKey, id } = splitPageKey(row.key);
      heads.find(({ storedKey }) => storedKey === headKey)?.pages.set(id, latin1Of(bytesIn(row)));
      continue;
    }
    const stored = storedEntryOf(row, layout);
    if (isHead(stored.value)) heads.push(stored);
    else yield entryOf(stored);
  }
  yield* heads.map(entryOf);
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
  if (isSequenceType(type)) {
    throw new ShiplogError('export-incomplete', `a ${type} can't be exported to Redis`);
  }
  return { key, expiresAtMs, type, leaves: leavesOf(type, stored) };
}

function* leavesOf(type: CollectionType, { storedKey, key, value, pages }: StoredEntry): Generator<Members> {
  const pageOf = (id: string): Bytes => {
    const page = pages.get(id);
    if (page !== undefined && pageIdOf(page) === id) return page;
    throw damaged(storedKey, `its page ${id} is ${page === undefined ? 'missing' : 'altered'}`);
  };
  try {
    const tree = memberTreeOf(key, type, value, (ids) => ids.map(pageOf));
    yield* tree.read(tree.leaves((level) => level));
  } catch (error) {
    throw error instanceof ReplyError ? damaged(storedKey, `it is no valid ${type}`, error) : error;
  }
}

function damaged(storedKey: string, reason: string, cause?: unknown): ShiplogError {
  const message = `${JSON.stringify(storedKey)} is damaged: ${reason}; delete it, or undo to before the damage`;
  return new ShiplogError('export-incomplete', message, { cause });
}

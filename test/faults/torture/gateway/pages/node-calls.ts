/** The HTTP calls that go past the gateways. Each asks one node, and resolves with undefined if a fault spoils it. */
import type { KeysDocument } from '../../../../../lib/client/index.ts';
import { isPageKey, splitPageKey } from '../../../../../lib/protocol/pages.ts';
import type { UndoDone, UndoLine } from '../../../../../lib/protocol/undo-document.ts';
import { RIG_HEADERS } from '../../rig/token.ts';
import type { Tally } from '../site/tally.ts';
import { textWithFailure } from '../../../../support/read-to-break.ts';

export const GATEWAY_PREFIX = 'redis/';
const TIMEOUT_MS = 20_000;
const ROWS_PER_LISTING = 10_000;
/** No fault of the campaign explains these. An undo fails with `not-archived` if it finds no copy of a page. */
const INEXCUSABLE_CODES = new Set(['not-archived', 'archive-damaged', 'bad-request', 'internal']);

export type Query = Readonly<Record<string, string>>;
export type StoredRows = KeysDocument['keys'];

export function prefixOf(database: number): string {
  return `${GATEWAY_PREFIX}${database}/`;
}

/** Returns a position at which all writes are visible that were acknowledged before the call. */
export async function positionAt(url: string): Promise<string | undefined> {
  return (await list(url, { limit: '1', read: 'step' }))?.position;
}

export async function undo(url: string, query: Query, tally: Tally): Promise<UndoDone | undefined> {
  const line = (await lastLineOf('POST', `${url}/undo`, query)) as UndoLine | Refusal | undefined;
  if (line?.type === 'done') return line;
  if (line !== undefined && 'code' in line && INEXCUSABLE_CODES.has(line.code)) {
    tally.report({ kind: 'client-error', key: 'undo', detail: JSON.stringify({ query, line }) });
  }
  return undefined;
}

export async function deleteRange(url: string, prefix: string): Promise<boolean> {
  const line = (await lastLineOf('DELETE', `${url}/keys`, { prefix })) as
    | { readonly type?: string }
    | undefined;
  return line?.type === 'done';
}

/** Returns roots, pages and all other rows. The rows of one collection are of one position. */
export async function storedRows(
  url: string,
  prefix: string,
  options: Query = {},
): Promise<StoredRows | undefined> {
  const query = { prefix, pages: 'true', values: 'true', limit: `${ROWS_PER_LISTING}`, ...options };
  let rows: StoredRows = [];
  for (let from = prefix; ;) {
    const listing = await list(url, { ...query, from });
    if (listing === undefined) return undefined;
    if (listing.next === undefined) return rows.concat(listing.keys);
    // The last collection may be cut off, so the next listing begins with its root.
    const lastRoot = rootKeyOf(listing.next);
    if (lastRoot === from) throw new Error(`the pages of ${from} do not fit into one listing`);
    rows = rows.concat(listing.keys.filter(({ key }) => rootKeyOf(key) !== lastRoot));
    from = lastRoot;
  }
}

interface Refusal {
  readonly type: `urn:${string}`;
  readonly code: string;
}

function rootKeyOf(key: string): string {
  return isPageKey(key) ? splitPageKey(key).rootKey : key;
}

async function list(url: string, query: Query): Promise<KeysDocument | undefined> {
  const document = (await lastLineOf('GET', `${url}/keys`, query)) as KeysDocument | Refusal | undefined;
  if (document === undefined || 'keys' in document) return document;
  if (INEXCUSABLE_CODES.has(document.code)) throw new Error(`a listing failed: ${JSON.stringify(document)}`);
  return undefined;
}

async function lastLineOf(method: string, url: string, query: Query): Promise<unknown> {
  const parameters = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  const text = await fetch(`${url}?${parameters.join('&')}`, {
    method,
    headers: { ...RIG_HEADERS, accept: 'application/json' },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  })
    .then(textWithFailure)
    .catch(() => undefined);
  return text === undefined ? undefined : JSON.parse(text.trimEnd().split('\n').at(-1)!);
}

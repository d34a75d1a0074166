/**
 * Defines all that a node knows of pages. A large value can be split into a *root*, which is an ordinary key,
 * and immutable *pages*, which belong to that root. lib/redis/evaluator/stored/FORMAT.md has the whole format.
 *
 *     key of a page   <key of the root> \x01 ~shiplog-c7f3e19a-page- <id>
 *     index           {"~shiplog-c7f3e19a/pages":[["<id>",…],…],"height":<n>}
 *
 * An index is one line in the value of a root or a page. At height 1, the pages that it names hold the data.
 * At a greater height, each holds an index that is one lower. A page that no index reaches from its root is
 * an orphan.
 */

/**
 * Separates a collection's key from a page id. The control character sorts pages directly after their root,
 * and the random digits prevent accidental collisions with users' keys.
 */
export const PAGE_MARK = '\x01~shiplog-c7f3e19a-page-';
/** An id is this many hex digits from the beginning of the SHA-256 of the page's value. */
export const PAGE_ID_LENGTH = 32;
export const PAGE_SUFFIX_BYTES = PAGE_MARK.length + PAGE_ID_LENGTH;

const INDEX_FIELD = '~shiplog-c7f3e19a/pages';
const INDEX_START = `{"${INDEX_FIELD}":`;
const PAGE_ID = /^[0-9a-f]{32}$/;
/** An optional type mark, and then the page index. A value that merely contains an index does not match. */
const ROOT_START = /^(\{"~shiplog-c7f3e19a\/\w+":\n)?\{"~shiplog-c7f3e19a\/pages":/;
const ROOT_START_BYTES_MAX = 64;
/** Each level at least doubles the pages, so no real tree is this high. */
const HEIGHT_MAX = 32;

export interface PageIndex {
  readonly height: number;
  /** Each entry begins with the id of a page. Its other elements depend on the type of the collection. */
  readonly entries: readonly (readonly [id: string, ...rest: unknown[]])[];
}

export function pageKeyOf(rootKey: string, id: string): string {
  return rootKey + PAGE_MARK + id;
}

export function isPageKey(key: string): boolean {
  return (
    key.length > PAGE_SUFFIX_BYTES &&
    key.startsWith(PAGE_MARK, key.length - PAGE_SUFFIX_BYTES) &&
    PAGE_ID.test(key.slice(-PAGE_ID_LENGTH))
  );
}

/** Works like `isPageKey` on UTF-8. For an ordinary key, it reads at most one byte and allocates nothing. */
export function isPageKeyAt(bytes: Buffer, start: number, end: number): boolean {
  const markStart = end - PAGE_SUFFIX_BYTES;
  return (
    markStart > start &&
    bytes[markStart] === PAGE_MARK.charCodeAt(0) &&
    isPageKey(bytes.toString('latin1', markStart - 1, end))
  );
}

/** Returns true if the text is the root of a large collection, or the beginning of a root. */
export function beginsLikeRoot(text: string): boolean {
  return ROOT_START.test(text);
}

/** Works like `beginsLikeRoot` on bytes. For an ordinary value, it reads one byte and allocates nothing. */
export function beginsLikeRootAt(bytes: Buffer, start: number, end: number): boolean {
  if (bytes[start + 2] !== INDEX_START.charCodeAt(2)) return false;
  return beginsLikeRoot(bytes.toString('latin1', start, Math.min(end, start + ROOT_START_BYTES_MAX)));
}

/** Splits a page's key into the key of its collection and the page id. The key must satisfy `isPageKey`. */
export function splitPageKey(key: string): { readonly rootKey: string; readonly id: string } {
  return { rootKey: key.slice(0, -PAGE_SUFFIX_BYTES), id: key.slice(-PAGE_ID_LENGTH) };
}

/** Returns true for a page of this collection, and for the rare key that sorts between it and its pages. */
export function isAmongPages(key: string, rootKey: string): boolean {
  return key.startsWith(rootKey) && key.charCodeAt(rootKey.length) <= PAGE_MARK.charCodeAt(0);
}

export function formatPageIndex({ entries, height }: PageIndex): string {
  return JSON.stringify({ [INDEX_FIELD]: entries, height });
}

/**
 * Returns the page index in a value, or undefined if it has none.
 * @throws SyntaxError if a line begins like an index, but is malformed.
 */
export function pageIndexIn(value: string): PageIndex | undefined {
  const start = value.startsWith(INDEX_START) ? 0 : value.indexOf(`\n${INDEX_START}`);
  if (start === -1) return undefined;
  const end = value.indexOf('\n', start + 1);
  const parsed = JSON.parse(value.slice(start, end === -1 ? undefined : end)) as Record<string, unknown>;
  const { [INDEX_FIELD]: entries, height } = parsed;
  if (
    !Number.isInteger(height) ||
    (height as number) < 1 ||
    (height as number) > HEIGHT_MAX ||
    !Array.isArray(entries) ||
    !entries.every(isEntry)
  ) {
    throw new SyntaxError('the value does not have the form of an index of pages');
  }
  return { height: height as number, entries };
}

/** Works like `pageIndexIn`, but returns undefined for a malformed index. */
export function validIndexIn(value: string): PageIndex | undefined {
  try {
    return pageIndexIn(value);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

function isEntry(entry: unknown): entry is PageIndex['entries'][number] {
  return Array.isArray(entry) && typeof entry[0] === 'string' && PAGE_ID.test(entry[0]);
}

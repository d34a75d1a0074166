/**
 * Looks for what a user of Redis means by a search such as `user:7` or `user:*`: the keys that begin so in each Redis
 * database. A node finds keys only by their beginning, so a pattern counts up to its first wildcard.
 */
import type { FolderPage } from './folders.ts';
import type { RedisSites } from './redis-sites.ts';

export interface Finding {
  /** The prefix of the database that was searched, or an empty string if the search has named its own. */
  readonly base: string;
  readonly prefix: string;
  readonly page: FolderPage;
}

export interface SearchResult {
  readonly findings: readonly Finding[];
  /** True if the findings ignore a part of the pattern, and so may include keys that do not match it. */
  readonly isWider: boolean;
}

/** A search means the keys that begin with one of `bases`, followed by `text`. */
interface Reading extends Pick<SearchResult, 'isWider'> {
  readonly bases: readonly string[];
  readonly text: string;
}

/** Reads the first entries under a prefix, as far as the token may read them. */
export type ReadFolder = (prefix: string, entriesMax: number) => Promise<FolderPage>;

export const NOTHING_FOUND: SearchResult = { findings: [], isWider: false };
/** Each database costs a request for each keystroke. */
const DATABASES_MAX = 32;
const ENTRIES_MAX = 20;

/** @param hasOwnKeys true if some key begins with the search as it stands. It is then no pattern. */
export async function searchKeys(
  search: string,
  { sites, read, hasOwnKeys }: { sites: RedisSites; read: ReadFolder; hasOwnKeys: boolean },
): Promise<SearchResult> {
  const databases = sites.databaseOf(search) === undefined ? await listDatabases(sites, read) : [];
  for (const { bases, text, isWider } of readingsOf(search, databases)) {
    const isLiteral = text === search;
    // The list shows the keys that begin with the search itself.
    const findings = await findIn(
      bases.filter((base) => base !== '' || !isLiteral),
      text,
      read,
    );
    if (findings.length > 0 || hasOwnKeys) return { findings, isWider };
  }
  return NOTHING_FOUND;
}

/** Returns the ways to read a search. The first one that finds something counts. */
export function readingsOf(search: string, databases: readonly string[]): readonly Reading[] {
  // The name of a key may contain a wildcard, as that of a cached URL does.
  const literal = { bases: ['', ...databases], text: search, isWider: false };
  const stem = search.split(/[*?[]/, 1)[0]!;
  if (stem === search) return [literal];
  return [
    literal,
    { bases: stem === '' ? databases : literal.bases, text: stem, isWider: search !== `${stem}*` },
  ];
}

export async function listDatabases(sites: RedisSites, read: ReadFolder): Promise<readonly string[]> {
  const pages = await Promise.all([...sites.prefixes].map((site) => read(site, DATABASES_MAX)));
  const databases = pages.flatMap(({ folders }) =>
    folders.flatMap((folder) => sites.databaseOf(folder) ?? []),
  );
  return [...new Set(databases.map(({ prefix }) => prefix))].slice(0, DATABASES_MAX);
}

async function findIn(bases: readonly string[], text: string, read: ReadFolder): Promise<Finding[]> {
  const findings = await Promise.all(
    bases.map(async (base) => ({ base, prefix: base + text, page: await read(base + text, ENTRIES_MAX) })),
  );
  return findings.filter(({ page }) => page.folders.length + page.keys.length > 0);
}

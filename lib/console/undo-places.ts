/**
 * Finds the prefixes that a search means to an undo. It reads the search as the key list does, but deleted keys
 * count too, and only the log knows those.
 */
import type { KeyRange } from '../protocol/key-range.ts';
import type { LastChanges } from '../protocol/undo-document.ts';
import type { Access } from './access.ts';
import { type ReadFolder, listDatabases, readingsOf } from './key-search.ts';
import type { RedisSites } from './redis-sites.ts';

export interface Place {
  readonly prefix: string;
  readonly changes: LastChanges;
  readonly hasKeys: boolean;
}

export interface Places {
  /** The places with the latest changes come first, and then those with keys. */
  readonly places: readonly Place[];
  /** True if the places ignore a part of the pattern. */
  readonly isWider: boolean;
}

export interface PlaceSources {
  readonly access: Access;
  readonly sites: RedisSites;
  readonly read: ReadFolder;
  /** Each call reads the log, and a node runs only a few at a time. */
  readonly changesIn: (range: KeyRange) => Promise<LastChanges>;
}

/** @param isTyped false for a folder that the user has opened. It means only itself, unless it is empty. */
export async function findPlaces(search: string, isTyped: boolean, sources: PlaceSources): Promise<Places> {
  const { access, sites, read, changesIn } = sources;
  const mayUse = (prefix: string): boolean => access.allowedPrefixes(prefix)[0] === prefix;
  const known = new Map<string, Place>();
  const placesAt = async (prefixes: readonly string[]): Promise<Place[]> => {
    for (const prefix of prefixes.filter((each) => mayUse(each) && !known.has(each))) {
      const { folders, keys } = await read(prefix, 1);
      known.set(prefix, {
        prefix,
        changes: await changesIn({ prefix }),
        hasKeys: folders.length + keys.length > 0,
      });
    }
    const places = prefixes.flatMap((prefix) => known.get(prefix) ?? []);
    return places.sort((one, other) => rankOf(other) - rankOf(one));
  };

  const own = await placesAt([search]);
  let found: Places = { places: own, isWider: false };
  if (search === '' || (!isTyped && own[0]?.hasKeys === true)) return found;
  const databases = new Set<string>();
  if (sites.databaseOf(search) === undefined) {
    for (const database of await listDatabases(sites, read)) databases.add(database);
    for (const site of [...sites.prefixes].filter(mayUse)) {
      await addEmptiedDatabases(databases, { from: `${site}0/`, before: `${site}:` }, sources);
    }
  }
  for (const { bases, text, isWider } of readingsOf(search, [...databases])) {
    if (bases.length === 0) continue;
    found = { places: await placesAt(bases.map((base) => base + text)), isWider };
    if (found.places.some((place) => rankOf(place) > 0)) break;
  }
  return found;
}

function rankOf({ changes: { lastChanges: [newest] = [] }, hasKeys }: Place): number {
  return newest === undefined ? Number(hasKeys) : Date.parse(newest.time);
}

/**
 * No listing shows a database whose last key has been deleted, so this asks for the changes between the known
 * databases. A change names one more, which leaves the ranges on either side of it to search.
 */
async function addEmptiedDatabases(
  databases: Set<string>,
  { from, before }: { readonly from: string; readonly before: string },
  sources: PlaceSources,
): Promise<void> {
  if (from >= before) return;
  let database = [...databases].find((each) => each >= from && each < before);
  if (database === undefined) {
    const [change] = (await sources.changesIn({ from, before })).lastChanges ?? [];
    database = change && sources.sites.databaseOf(change.key)?.prefix;
    if (database === undefined) return;
    databases.add(database);
  }
  await addEmptiedDatabases(databases, { from, before: database }, sources);
  // The character after `/` is `0`.
  await addEmptiedDatabases(databases, { from: `${database.slice(0, -1)}0`, before }, sources);
}

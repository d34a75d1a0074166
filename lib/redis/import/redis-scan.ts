/** Walks through the keys of one Redis server. It sorts all names first, because a node stores keys fastest in order. */
import type { Clock } from '../../env/time/clock.ts';
import type { ImportNotices } from '../../tools/import/import-choices.ts';
import { ScratchError, ScratchSort, type SortOptions } from '../../tools/import/sort/scratch-sort.ts';
import { type Bytes, bytesOfText } from '../evaluator/resp/reply.ts';
import { KeyMapping } from './key-mapping.ts';
import { addKeyNotice } from './key-notice.ts';
import { KeyReader, type RedisEntry } from './key-reader.ts';
import { PAGE_KEYS } from './name-pages.ts';
import type { CollectionRules } from './redis-collections.ts';
import type { RedisConnection } from './redis-connection.ts';

export interface RedisScanOptions {
  /** Selects keys, in the syntax of SCAN's MATCH. */
  readonly pattern: string;
  /** Goes in front of each key. */
  readonly addedPrefix: string;
  /** Without these rules, only strings are read. */
  readonly collections?: CollectionRules | undefined;
  readonly notices: ImportNotices;
  readonly clock: Clock;
  readonly sort?: SortOptions;
  /** Is called with the number of names in each reply of SCAN. */
  readonly onListed?: (count: number) => void;
}

/**
 * Yields the entries in groups, which may be empty. Each key that exists during the whole scan comes at least once.
 * @throws RedisError
 */
export async function* scanEntries(
  connection: RedisConnection,
  options: RedisScanOptions,
): AsyncGenerator<readonly RedisEntry[], void> {
  const { addedPrefix, collections, notices, clock } = options;
  const reader = await KeyReader.open(connection, {
    mapping: new KeyMapping(addedPrefix),
    collections,
    clock,
    onNotice: (notice) => addKeyNotice(notices, notice),
  });
  yield* reader.read(sortedNames(scanNames(connection, options), options));
}

/** Yields each name that exists during the whole scan at least once. @throws RedisError */
export async function* scanNames(
  connection: RedisConnection,
  { pattern, onListed }: Pick<RedisScanOptions, 'pattern' | 'onListed'>,
): AsyncGenerator<readonly Bytes[], void> {
  let cursor = '0';
  do {
    const scan = ['SCAN', cursor, 'MATCH', bytesOfText(pattern), 'COUNT', String(PAGE_KEYS)] as const;
    const [next, names] = (await connection.call(scan)) as [string, Bytes[]];
    cursor = next;
    onListed?.(names.length);
    yield names;
  } while (cursor !== '0');
}

/** Yields the names in order, `PAGE_KEYS` at a time, and an empty page for each one that it takes in. */
export async function* sortedNames(
  pages: AsyncIterable<readonly Bytes[]>,
  options: Pick<RedisScanOptions, 'sort' | 'notices'>,
): AsyncGenerator<readonly Bytes[], void> {
  await using sort = new ScratchSort(options.sort);
  for await (const names of pages) {
    for (const name of names) sort.add(name);
    try {
      if (sort.isFull) await sort.spill();
    } catch (error) {
      if (!(error instanceof ScratchError)) throw error;
      // The order only saves time, so a lack of disk space must not end the import.
      options.notices.addHint(`The keys were sorted in parts, which is slower: ${error.message}.`);
      yield* distinctNames(sort);
      await sort.clear();
    }
    yield [];
  }
  yield* distinctNames(sort);
}

async function* distinctNames(sort: ScratchSort): AsyncGenerator<readonly Bytes[], void> {
  let page: Bytes[] = [];
  let last: Bytes | undefined;
  for await (const records of sort.sorted()) {
    for (const { key } of records) {
      if (key === last) continue;
      last = key;
      if (page.push(key) < PAGE_KEYS) continue;
      yield page;
      page = [];
    }
  }
  if (page.length > 0) yield page;
}

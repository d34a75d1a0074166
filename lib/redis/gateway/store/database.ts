/** Reads the rows of one numbered database, and those of qualified keys. */
import { LIMITS } from '../../../base/limits.ts';
import type { CallOptions, KeysDocument, KeysOptions } from '../../../client/index.ts';
import type { Entry, GatewayClient } from '../../client/gateway-client.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import { pageIdOf } from '../../evaluator/stored/page-refs.ts';
import type { Row } from '../near-cache/copies.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Rows, StoredItem } from '../../evaluator/view/view.ts';
import { ReadSpan } from './read-span.ts';
import type { Cluster } from './cluster.ts';
import { KeyLayout, latin1Of } from '../../evaluator/stored/key-layout.ts';
import { databaseOfKey } from '../../evaluator/stored/qualified-key.ts';
import { checkKeyCount, checkReadBytes, isTooLarge, rethrowForSplit } from './request-limits.ts';

export interface ReadRequest {
  readonly keys: Argv;
  readonly needsValues: boolean;
  /**
   * A read of more keys fails. A limit above `LIMITS.readKeysMax` allows several requests, also for values
   * that are too large for one response.
   */
  readonly keysMax: number;
  /** If true, fetched rows are neither cached nor counted towards caching. */
  readonly skipsNearCache?: boolean;
  /**
   * Makes the rows a snapshot even if they take several requests. A key that changes meanwhile may get a later
   * position than its version, so a write that is conditional on it may fail.
   */
  readonly needsSnapshot?: boolean;
  /** Called with the number of bytes read so far, for memory accounting. */
  readonly hold?: (bytes: number) => void;
  /** Called after each request but the first. */
  readonly noteProgress?: () => void;
}

export interface FetchedRows extends Omit<Rows, 'pages'> {
  /** True if the rows are those of one moment. */
  readonly isSnapshot: boolean;
  /** The result of `watchedAbsencesOf`. Set it for the commit. */
  readonly absences?: ReadonlyMap<Bytes, string> | undefined;
}

/** Splits a read into requests of `size` keys. With `mayShrink`, one that is too large is halved. */
interface Parts {
  readonly size: number;
  readonly mayShrink: boolean;
  readonly fetch: (client: GatewayClient, part: readonly string[]) => Promise<readonly (Entry | undefined)[]>;
}

export class Database {
  readonly cluster: Cluster;
  readonly index: number;
  readonly layout: KeyLayout;

  constructor(cluster: Cluster, layout: KeyLayout, index: number) {
    this.cluster = cluster;
    this.index = index;
    this.layout = layout;
  }

  /** Returns the gateway's database with this number, for one use. Without a number, returns this one. */
  sibling(index: number | undefined): Database {
    return index === undefined
      ? this
      : new Database(this.cluster, KeyLayout.ofDatabase(this.layout.gatewayPrefix, index), index);
  }

  /** Returns the rows of these keys if the near cache has them all. */
  peek(keys: Argv): readonly Row[] | undefined {
    return this.cluster.nearCache?.read(
      keys.map((key) => this.layout.storedKey(key)),
      true,
    );
  }

  /**
   * Reads a key from a node, bypassing the near cache. Reads in the same event loop turn share one request.
   */
  async get(key: Bytes): Promise<StoredItem | undefined> {
    const storedKey = this.layout.storedKey(key);
    const item = this.#itemOf(key, await this.cluster.read((client) => client.entryBytes(storedKey)));
    this.cluster.nearCache?.noteRead(storedKey, { item, hasValue: true });
    return item;
  }

  /**
   * Reads the keys from the near cache if it has all of them, and otherwise from a node.
   * @throws SplitAndRetry if there are too many keys, or their values are too large.
   */
  async read(request: ReadRequest, options: CallOptions): Promise<FetchedRows> {
    const { keys, needsValues, needsSnapshot = false, keysMax, hold, noteProgress } = request;
    checkKeyCount(keys.length, keysMax);
    const items = new Map<Bytes, StoredItem | undefined>();
    let partCount = 0;
    let bytes = 0;
    const keep = (key: Bytes, item: StoredItem | undefined): void => {
      bytes += (item?.value.length ?? 0) - (items.get(key)?.value.length ?? 0);
      items.set(key, item);
      checkReadBytes(bytes);
    };
    const take = (start: number, part: readonly (StoredItem | undefined)[]): void => {
      for (const [index, item] of part.entries()) keep(keys[start + index]!, item);
      partCount += 1;
      hold?.(bytes);
      if (partCount > 1) noteProgress?.();
    };
    const storedKeys = keys.map((key) => this.layout.storedKey(key));
    const copies = keys.length > 0 ? this.cluster.nearCache?.read(storedKeys, needsValues) : undefined;
    const span = new ReadSpan();
    if (copies === undefined) await this.#readFromNode(request, storedKeys, span, options, take);
    else {
      take(
        0,
        copies.map(({ item }) => (needsValues ? item : item && { ...item, value: '' })),
      );
    }
    if (partCount <= 1 || !needsSnapshot) {
      // Keep "now" before the earliest expiry, so that a key that was live when read does not appear expired.
      let nowMs = await this.cluster.nowMs();
      for (const item of items.values()) nowMs = Math.min(nowMs, (item?.deadlineMs ?? Infinity) - 1);
      return { items, nowMs, isSnapshot: partCount <= 1 };
    }
    await this.#replay(span, request, storedKeys, options, keep);
    // A late request has hidden the keys that had expired by then, so hide those of the early requests too.
    const nowMs = await this.cluster.nowMs();
    for (const [key, item] of items) if ((item?.deadlineMs ?? Infinity) <= nowMs) keep(key, undefined);
    hold?.(bytes);
    return { items, nowMs, isSnapshot: true };
  }

  /** Reads pages of a collection, and calls back with each page that exists and whose hash matches its id. */
  readPages(
    key: Bytes,
    { ids, mayBeStale }: { readonly ids: readonly string[]; readonly mayBeStale: boolean },
    options: CallOptions,
    take: (id: string, value: Bytes) => void,
  ): Promise<void> {
    const storedKeys = ids.map((id) => this.layout.pageKey(key, id));
    const fetch: Parts['fetch'] = (client, part) =>
      part.length > 1
        ? client[mayBeStale ? 'staleEntries' : 'entriesBytes'](part, options)
        : readAlone(client, part[0]!, options);
    const parts = { size: COMMAND_LIMITS.partPages, mayShrink: true, fetch };
    return this.#readInParts(storedKeys, parts, (start, entries) => {
      for (const [index, entry] of entries.entries()) {
        const value = entry && latin1Of(entry.value!);
        if (value !== undefined && pageIdOf(value) === ids[start + index]) take(ids[start + index]!, value);
      }
    });
  }

  /** See `Cluster.resolveInDoubt`. */
  resolveInDoubt(keys: Argv, options: CallOptions): Promise<void> {
    const storedKeys = keys.map((key) => this.layout.storedKey(key));
    return this.cluster.resolveInDoubt(storedKeys, options);
  }

  /** Lists stored keys, by default all of this database. */
  page(options: KeysOptions & CallOptions): Promise<KeysDocument> {
    return this.cluster.read((client) => client.page({ prefix: this.layout.prefix, ...options }));
  }

  count(options: CallOptions): Promise<number> {
    return this.cluster.read((client) => client.count({ prefix: this.layout.prefix, ...options }));
  }

  #readFromNode(
    { keys, needsValues, keysMax, skipsNearCache = false }: ReadRequest,
    storedKeys: readonly string[],
    span: ReadSpan,
    options: CallOptions,
    take: (start: number, items: readonly (StoredItem | undefined)[]) => void,
  ): Promise<void> {
    const fetch: Parts['fetch'] = async (client, part) => {
      if (keys.length === 1 && needsValues) return readAlone(client, part[0]!, options);
      const { position, entries } = await client.entriesAt(part, needsValues, options);
      span.add(position);
      return entries;
    };
    // If the keys need several requests anyway, small ones delay other clients less.
    const size = keys.length > LIMITS.readKeysMax ? COMMAND_LIMITS.partKeys : LIMITS.readKeysMax;
    const parts = { size, mayShrink: keysMax > LIMITS.readKeysMax, fetch };
    return this.#readInParts(storedKeys, parts, (start, entries) => {
      const items = entries.map((entry, index) => this.#itemOf(keys[start + index]!, entry));
      for (const [index, item] of skipsNearCache ? [] : items.entries()) {
        const hasValue = needsValues || item === undefined;
        this.cluster.nearCache?.noteRead(storedKeys[start + index]!, { item, hasValue });
      }
      take(start, items);
    });
  }

  /** Calls back with the changes that these keys have had during the span. */
  #replay(
    span: ReadSpan,
    { keys, needsValues }: ReadRequest,
    storedKeys: readonly string[],
    options: CallOptions,
    keep: (key: Bytes, item: StoredItem | undefined) => void,
  ): Promise<void> {
    const indexes = new Set(keys.values().map(databaseOfKey));
    const prefix = [...indexes].map((index) => this.sibling(index).layout.prefix);
    let keysByStored: Map<string, Bytes> | undefined;
    return span.replay(this.cluster, { prefix, values: needsValues }, options, (change) => {
      keysByStored ??= new Map(storedKeys.map((storedKey, index) => [storedKey, keys[index]!]));
      const key = keysByStored.get(change.key);
      if (key !== undefined) keep(key, this.#itemOf(key, change.deleted === undefined ? change : undefined));
    });
  }

  async #readInParts(
    storedKeys: readonly string[],
    parts: Parts,
    take: (start: number, entries: readonly (Entry | undefined)[]) => void,
  ): Promise<void> {
    let partSize = parts.size;
    for (let start = 0; start < storedKeys.length;) {
      const part = storedKeys.slice(start, start + partSize);
      const entries = await this.cluster
        .read((client) => parts.fetch(client, part))
        .catch((error: unknown) =>
          parts.mayShrink && part.length > 1 && isTooLarge(error) ? undefined : rethrowForSplit(error),
        );
      if (entries === undefined) {
        partSize = Math.ceil(part.length / 2);
        continue;
      }
      take(start, entries);
      start += part.length;
    }
  }

  #itemOf(key: Bytes, entry: Entry | undefined): StoredItem | undefined {
    if (entry === undefined) return undefined;
    return {
      value: entry.value === undefined ? '' : this.layout.valueIn(key, entry.value),
      position: entry.position,
      deadlineMs: entry.expires === undefined ? undefined : Date.parse(entry.expires),
    };
  }
}

/** The client library merges single reads into one request, but only if they have no timeout of their own. */
async function readAlone(
  client: GatewayClient,
  key: string,
  { signal }: CallOptions,
): Promise<[Entry | undefined]> {
  return [await client.entryBytes(key, { signal })];
}

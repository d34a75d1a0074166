/**
 * The numbered Redis databases. They are opened lazily, and flushes and key counts skip the unused databases.
 */
import { type CallOptions, isShiplogError } from '../../../client/index.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { KeyLayout, bytesOfValue } from '../../evaluator/stored/key-layout.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Cluster } from './cluster.ts';
import { Database } from './database.ts';

/**
 * Redis's default number of databases. If the token may not list the databases, these and the opened ones are
 * assumed to be in use.
 */
const USUAL_COUNT = 16;
const PAGE_KEYS = 1_000;

export interface RedisKey {
  /** The number of its database. */
  readonly index: number;
  readonly key: Bytes;
}

export class Databases {
  readonly #cluster: Cluster;
  readonly #prefix: string;
  readonly #opened = new Map<number, Database>();

  constructor(cluster: Cluster, gatewayPrefix: string) {
    this.#cluster = cluster;
    this.#prefix = gatewayPrefix;
  }

  get(index: number): Database {
    let database = this.#opened.get(index);
    if (database === undefined) {
      database = new Database(this.#cluster, KeyLayout.ofDatabase(this.#prefix, index), index);
      this.#opened.set(index, database);
    }
    return database;
  }

  /** Returns undefined unless the stored key spells out a key of one of these databases. */
  redisKeyOf(storedKey: string): RedisKey | undefined {
    const slash = storedKey.indexOf('/', this.#prefix.length);
    const name = storedKey.slice(this.#prefix.length, slash);
    if (slash < 0 || !storedKey.startsWith(this.#prefix) || !isDatabaseName(name)) return undefined;
    const index = Number(name);
    const key = bytesOfValue(storedKey.slice(slash + 1));
    return this.get(index).layout.isOrdinary(key) ? { index, key } : undefined;
  }

  /** Like `Cluster.resolveInDoubt`, for all databases. */
  resolveInDoubt(options: CallOptions): Promise<void> {
    return this.#cluster.resolveInDoubt({ prefix: this.#prefix }, options);
  }

  /** Returns the numbers of the databases that may have keys, in rising order. */
  async usedIndexes(options: CallOptions): Promise<number[]> {
    const indexes = await this.#listIndexes(options).catch((error: unknown) => {
      if (!isShiplogError(error) || error.status !== 403) throw error;
      return [...new Set([...Array(USUAL_COUNT).keys(), ...this.#opened.keys()])];
    });
    return indexes.sort((one, other) => one - other);
  }

  async #listIndexes(options: CallOptions): Promise<number[]> {
    const indexes: number[] = [];
    let after: string | undefined;
    do {
      const range = { prefix: this.#prefix, delimiter: '/', after, limit: PAGE_KEYS };
      const page = await this.#cluster.read((client) => client.page({ ...range, ...options }));
      for (const folder of page.prefixes ?? []) {
        const name = folder.slice(this.#prefix.length, -1);
        if (isDatabaseName(name)) indexes.push(Number(name));
      }
      after = page.next;
    } while (after !== undefined);
    return indexes;
  }
}

export function isDatabaseName(name: string): boolean {
  return /^(?:0|[1-9]\d*)$/.test(name) && Number(name) < GATEWAY_LIMITS.databaseCount;
}

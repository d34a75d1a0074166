/** Reads one database of a Redis server, or all shards of a Redis Cluster, one shard after another. */
import { isDeepStrictEqual } from 'node:util';
import { counted } from '../../../base/counted.ts';
import { serverNameOf } from '../../../env/network/tls-client.ts';
import type { TlsCredentials } from '../../../env/network/tls-credentials.ts';
import type { RedisAddress, RedisServer } from './redis-address.ts';
import { RedisConnection, RedisError } from './redis-connection.ts';
import { type RedisEntry, RedisScan, type RedisScanOptions } from './redis-scan.ts';
import { type SlotRange, primariesOf, readSlots } from './redis-shards.ts';

export interface RedisSourceOptions extends RedisScanOptions {
  readonly address: RedisAddress;
  readonly tls: TlsCredentials;
}

export class RedisSource {
  readonly #options: RedisSourceOptions;
  readonly #connections = new Set<RedisConnection>();
  #keyCount: number | undefined;

  constructor(options: RedisSourceOptions) {
    this.#options = options;
  }

  /** The number of all keys when the import began. It is undefined before, and if a server does not tell. */
  get keyCount(): number | undefined {
    return this.#keyCount;
  }

  /**
   * Yields the entries in groups, which may be empty.
   * @throws RedisError
   */
  async *groups(): AsyncGenerator<readonly RedisEntry[], void> {
    const slots = await this.#readSlots();
    const isCluster = slots.length > 0;
    const servers = isCluster ? primariesOf(slots) : [this.#options.address];
    // This pass also finds an unreachable shard before any key is written.
    this.#keyCount = await this.#countKeys(servers);
    for (const server of servers) {
      const connection = await this.#open(server);
      if (!isCluster) await this.#noteOtherDatabases(connection);
      yield* new RedisScan(connection, this.#options).groups();
      this.#close(connection);
    }
    // A slot that has moved to a shard which was read earlier would be missing without any error.
    if (isCluster && !isDeepStrictEqual(await this.#readSlots(), slots)) {
      throw new RedisError('retryLater', 'the Redis Cluster has moved slots during the import');
    }
  }

  close(): void {
    for (const connection of this.#connections) this.#close(connection);
  }

  async #readSlots(): Promise<readonly SlotRange[]> {
    const { address } = this.#options;
    const connection = await this.#open(address);
    const slots = await readSlots(connection, address.host);
    this.#close(connection);
    return slots;
  }

  async #countKeys(servers: readonly RedisServer[]): Promise<number | undefined> {
    let total: number | undefined = 0;
    for (const server of servers) {
      const connection = await this.#open(server);
      const count = await connection.tryCall(['DBSIZE']);
      total = total !== undefined && typeof count === 'number' ? total + count : undefined;
      this.#close(connection);
    }
    return total;
  }

  /** Tells a user who has named no database that there are keys beyond database 0. */
  async #noteOtherDatabases(connection: RedisConnection): Promise<void> {
    const { address, notices } = this.#options;
    if (address.database !== undefined) return;
    const info = await connection.tryCall(['INFO', 'keyspace']);
    if (!Buffer.isBuffer(info)) return;
    for (const [, database, count] of info.toString().matchAll(/^db([1-9]\d*):keys=(\d+)/gm)) {
      notices.add(
        'other databases were not read; to import one, end the URL with its number',
        `/${database} (${counted(Number(count), 'key')})`,
      );
    }
  }

  /** Each step opens a connection of its own, because Redis may close one that is idle for long. */
  async #open({ host, port }: RedisServer): Promise<RedisConnection> {
    const { address, tls } = this.#options;
    // A cluster often announces IP addresses, while its certificate has only the name that the URL uses.
    const certifiedHost = serverNameOf(host) || address.host;
    const connection = await RedisConnection.open(
      { ...address, host, port },
      address.usesTls ? { credentials: tls, host: certifiedHost } : undefined,
    );
    this.#connections.add(connection);
    return connection;
  }

  #close(connection: RedisConnection): void {
    connection.close();
    this.#connections.delete(connection);
  }
}

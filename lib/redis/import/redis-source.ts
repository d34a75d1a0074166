/** Reads one database of a Redis server, or all shards of a Redis Cluster, one shard after another. */
import { isDeepStrictEqual } from 'node:util';
import { counted } from '../../base/counted.ts';
import { serverNameOf } from '../../env/network/tls-client.ts';
import type { RedisEntry } from './key-reader.ts';
import { type RedisAddress, type RedisServer, nameOf } from './redis-address.ts';
import { RedisConnection, type RedisCredentials, RedisError } from './redis-connection.ts';
import { readRole } from './redis-role.ts';
import { type RedisScanOptions, scanEntries } from './redis-scan.ts';
import {
  type SlotRange,
  countUnservedSlots,
  primariesOf,
  readMovingSlots,
  readSlots,
} from './redis-shards.ts';
import { noteOtherDatabases, noteSettings } from './server-notices.ts';

export interface RedisSourceOptions extends RedisScanOptions {
  readonly address: RedisAddress;
  readonly tls: RedisCredentials;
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
    yield* slots.length > 0 ? this.#groupsOfCluster(slots) : this.#groupsOfServer();
  }

  close(): void {
    for (const connection of this.#connections) this.#close(connection);
  }

  async *#groupsOfServer(): AsyncGenerator<readonly RedisEntry[], void> {
    const { address, notices } = this.#options;
    this.#keyCount = await this.#countKeys([address]);
    await this.#noteOtherDatabases([address]);
    const connection = await this.#open(address);
    const roleBefore = await readRole(connection);
    yield* this.#scan(connection, address);
    this.#close(connection);
    const roles = [roleBefore, await this.#ask(address, readRole)];
    // The keys are copied before this error, because the replica may be all that is left of them.
    if (roles.includes('cut-off-replica')) {
      throw new RedisError(
        'retryLater',
        `${nameOf(address)} is a replica whose link to its primary was down, so keys may be old or missing: ` +
          'import from the primary, or if that is gone for good, send the replica REPLICAOF NO ONE',
      );
    }
    if (roles.includes('replica')) {
      notices.add("read from a replica, which may lack its primary's latest writes", nameOf(address));
    }
  }

  async *#groupsOfCluster(slots: readonly SlotRange[]): AsyncGenerator<readonly RedisEntry[], void> {
    const { notices } = this.#options;
    const servers = primariesOf(slots);
    // This pass also finds an unreachable shard before any key is written.
    this.#keyCount = await this.#countKeys(servers);
    await this.#noteOtherDatabases(servers);
    const unservedCount = countUnservedSlots(slots);
    if (unservedCount > 0) {
      notices.hasLoss = true;
      notices.add('not read, no shard serves them', counted(unservedCount, 'slot'));
    }
    for (const server of servers) {
      const connection = await this.#open(server);
      yield* this.#scan(connection, server);
      this.#close(connection);
      for (const slot of await this.#ask(server, readMovingSlots)) {
        notices.add('keys may be missing from slots that are moving to another shard', slot);
      }
    }
    // A slot that has moved to a shard which was read earlier would be missing without any error.
    if (!isDeepStrictEqual(await this.#readSlots(), slots)) {
      throw new RedisError('retryLater', 'the Redis Cluster has moved slots during the import');
    }
  }

  async *#scan(
    connection: RedisConnection,
    server: RedisServer,
  ): AsyncGenerator<readonly RedisEntry[], void> {
    await noteSettings(connection, server, this.#options);
    yield* scanEntries(connection, this.#options);
  }

  #readSlots(): Promise<readonly SlotRange[]> {
    const { address } = this.#options;
    return this.#ask(address, (connection) => readSlots(connection, address.host));
  }

  async #countKeys(servers: readonly RedisServer[]): Promise<number | undefined> {
    let total: number | undefined = 0;
    for (const server of servers) {
      const count = await this.#ask(server, (connection) => connection.tryCall(['DBSIZE']));
      total = total !== undefined && typeof count === 'number' ? total + count : undefined;
    }
    return total;
  }

  async #noteOtherDatabases(servers: readonly RedisServer[]): Promise<void> {
    const infos: unknown[] = [];
    for (const server of servers) {
      infos.push(await this.#ask(server, (connection) => connection.tryCall(['INFO', 'keyspace'])));
    }
    noteOtherDatabases(infos, this.#options);
  }

  async #ask<Answer>(
    server: RedisServer,
    question: (connection: RedisConnection) => Promise<Answer>,
  ): Promise<Answer> {
    const connection = await this.#open(server);
    const answer = await question(connection);
    this.#close(connection);
    return answer;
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

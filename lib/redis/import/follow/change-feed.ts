/** Receives the names of the keys that change on a Redis server, and reads the counters that reveal other changes. */
import type { Clock } from '../../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { type RedisAddress, nameOf } from '../redis-address.ts';
import { type RedisCommand, RedisConnection, RedisError, type RedisTls } from '../redis-connection.ts';
import { isInClusterMode } from '../redis-role.ts';
import { RedisRefusal } from '../reply-parser.ts';
import { SENTINEL_CHANNEL, type SitePrimary } from './site-primary.ts';

export interface ChangeFeedOptions {
  readonly address: RedisAddress;
  readonly tls: RedisTls | undefined;
  readonly clock: Clock;
  readonly primary: SitePrimary;
  /** Redis sends only the names with this prefix, but those of all databases. */
  readonly prefix: Bytes;
  readonly onChanged: (name: Bytes) => void;
  /** Is called when any key may have changed. */
  readonly onUnknownChange: (reason: string) => void;
}

export interface ServerCounts {
  /** Changes whenever a consumer group or a stream's last id may have changed. */
  readonly groupCalls: number;
  readonly swapCalls: number;
  readonly pingCalls: number;
  readonly expiredKeys: number;
  readonly hasOtherDatabases: boolean;
}

export const FLUSHED = 'a database was flushed';
/** Matches the commands for streams, except those that only read, or whose key tracking always sends. */
const GROUP_COMMANDS = 'x(?!(?:add|del|trim|len|range|revrange|read|pending):|info)[^:]+';

export class ChangeFeed implements Disposable {
  readonly #connection: RedisConnection;
  readonly #options: ChangeFeedOptions;
  #counts: ServerCounts | undefined;

  /** @throws RedisError, also if the server can't be followed. */
  static async open(options: ChangeFeedOptions): Promise<ChangeFeed> {
    const { address, tls, primary, onChanged, onUnknownChange } = options;
    const connection = await RedisConnection.open(address, tls, ([kind, names, message]) => {
      if (kind === 'message') primary.noteSentinel(String(message));
      if (kind !== 'invalidate') return;
      if (names === null) onUnknownChange(FLUSHED);
      else for (const name of names as Bytes[]) onChanged(name);
    });
    const feed = new ChangeFeed(connection, options);
    try {
      await feed.#begin();
      return feed;
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  private constructor(connection: RedisConnection, options: ChangeFeedOptions) {
    this.#connection = connection;
    this.#options = options;
  }

  /** The result of the last `sync`. */
  get counts(): ServerCounts {
    return this.#counts!;
  }

  /**
   * Resolves once every earlier change has been reported.
   * @throws RedisError
   */
  async sync(): Promise<void> {
    const { address, primary, onUnknownChange } = this.#options;
    // Redis sends names at the end of its event loop's turn, so they may follow the first reply, but not the second.
    await this.#require(['PING']);
    const info = (await this.#require(['INFO', 'all'])) as string;
    primary.check(info);
    const [before, now] = [this.#counts, countsIn(info, address)];
    if (before === undefined && now.pingCalls === 0) {
      throw this.#unfit('does not count its commands in INFO, which --follow needs to notice all changes');
    }
    this.#counts = now;
    if (before === undefined) return;
    if (now.pingCalls <= before.pingCalls) onUnknownChange("Redis' statistics were reset");
    else if (now.swapCalls !== before.swapCalls) onUnknownChange('two databases were swapped');
  }

  [Symbol.dispose](): void {
    this.#connection.close();
  }

  async #begin(): Promise<void> {
    if (await isInClusterMode(this.#connection)) {
      throw this.#unfit("is part of a Redis Cluster, which can't be followed: import it without --follow");
    }
    // With RESP3, names arrive on this connection, and a subscriber may send any command.
    await this.#require(['HELLO', '3']);
    // Only a subscriber has an output limit by default. If this process stalls, Redis drops its connection, and
    // does not fill its memory with names.
    await this.#require(['SUBSCRIBE', SENTINEL_CHANNEL]);
    await this.#require(['CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', this.#options.prefix]);
    await this.sync();
    this.#connection.keepAlive(this.#options.clock);
  }

  async #require(command: RedisCommand): Promise<unknown> {
    const reply = await this.#connection.tryCall(command);
    if (!(reply instanceof RedisRefusal)) return reply;
    const error = this.#connection.errorOf(command, reply);
    if (error.exitReason === 'retryLater' || reply.message.startsWith('NOAUTH')) throw error;
    throw new RedisError(
      error.exitReason,
      `${error.message}. --follow needs Redis 6 or later, with CLIENT TRACKING, INFO, PING and SUBSCRIBE ${SENTINEL_CHANNEL}`,
    );
  }

  #unfit(reason: string): RedisError {
    return new RedisError('failed', `${nameOf(this.#options.address)} ${reason}`);
  }
}

function countsIn(info: string, address: RedisAddress): ServerCounts {
  const sumOf = (field: string): number =>
    info.matchAll(new RegExp(`^${field}(\\d+)`, 'gm')).reduce((sum, [, count]) => sum + Number(count), 0);
  return {
    groupCalls: sumOf(`cmdstat_${GROUP_COMMANDS}:calls=`),
    swapCalls: sumOf('cmdstat_swapdb:calls='),
    pingCalls: sumOf('cmdstat_ping:calls='),
    expiredKeys: sumOf('expired_keys:'),
    hasOtherDatabases: sumOf(`db(?!${address.database ?? 0}:)\\d+:keys=`) > 0,
  };
}

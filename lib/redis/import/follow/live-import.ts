/** A live import keeps a copy of a Redis up to date. It runs one `FollowSession` after another, until one of them has made the last step. */
import { ShiplogError } from '../../../base/errors.ts';
import { bytesOfText } from '../../evaluator/resp/reply.ts';
import { shownKey } from '../key-notice.ts';
import { nameOf } from '../redis-address.ts';
import { type RedisConnection, RedisError } from '../redis-connection.ts';
import { noteOtherDatabases, noteSettings } from '../server-notices.ts';
import { type FollowOptions, type FollowProgress, FollowSession } from './follow-session.ts';
import type { Outages } from './outages.ts';
import type { FollowEnd } from './verdict.ts';

export interface LiveImportOptions extends FollowOptions {
  readonly outages: Outages;
  /** If false, the import refuses to begin where it would have to delete a key. */
  readonly mayReplace: boolean;
}

export class LiveImport {
  readonly #options: LiveImportOptions;
  #session: FollowSession | undefined;
  #hasBegun = false;

  constructor(options: LiveImportOptions) {
    this.#options = options;
  }

  /** Is undefined while there is no connection to Redis. */
  get progress(): FollowProgress | undefined {
    return this.#session?.progress;
  }

  /** @throws RedisError, or the cluster's error. */
  run(): Promise<FollowEnd> {
    const { outages, primary, onComparing } = this.#options;
    const attempt = async (): Promise<FollowEnd> => {
      const session = new FollowSession(this.#options);
      try {
        return await session.run(async (redis) => {
          if (this.#hasBegun) {
            primary.checkReconnection();
            onComparing('the connection to Redis is back');
          } else await this.#begin(redis);
          this.#session = session;
        });
      } finally {
        this.#session = undefined;
      }
    };
    return outages.retrying(attempt, isTransient);
  }

  async #begin(redis: RedisConnection): Promise<void> {
    const { address, target, outages, mayReplace } = this.#options;
    noteOtherDatabases([await redis.tryCall(['INFO', 'keyspace'])], this.#options);
    await noteSettings(redis, address, this.#options);
    await target.begin();
    if (!mayReplace) await this.#refuseOtherKeys(redis);
    this.#hasBegun = true;
    outages.beginFollowing();
  }

  async #refuseOtherKeys(redis: RedisConnection): Promise<void> {
    const { address, target, mapping } = this.#options;
    for await (const names of target.names()) {
      const types = await redis.pipeline(names.map((name) => ['TYPE', name]));
      const other = names.find((_, index) => typeof types[index] !== 'string' || types[index] === 'none');
      if (other === undefined) continue;
      throw new ShiplogError(
        'bad-request',
        `the cluster has keys that ${nameOf(address)} lacks, such as ${shownKey(bytesOfText(mapping.addedPrefix) + other)}, ` +
          'and an exact copy would delete them: choose another --add-prefix, or allow it with --replace',
      );
    }
  }
}

function isTransient(error: unknown): boolean {
  return (
    error instanceof RedisError && (error.exitReason === 'unreachable' || error.exitReason === 'retryLater')
  );
}

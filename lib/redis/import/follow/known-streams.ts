/** Finds the streams whose consumer groups or last id have changed since their copy. Tracking tells neither. */
import { hash } from 'node:crypto';
import type { Clock } from '../../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { RedisConnection } from '../redis-connection.ts';
import { GroupReader, fingerprintOf } from '../redis-groups.ts';
import { KeyRefused, readerOf } from '../redis-sequences.ts';
import { NameMap } from './name-map.ts';

export interface CopiedStream {
  readonly fingerprint: string;
  /** The result of `digestOf` for the row that was stored. */
  readonly digest: string;
  /** `ServerCounts.groupCalls` from before the stream was last read. */
  readonly groupCalls: number;
}

export interface StaleStream {
  readonly name: Bytes;
  /** False if only the times in its groups may have changed. */
  readonly differs: boolean;
}

const CONCURRENT_CHECKS = 32;

export function digestOf(value: Bytes): string {
  return hash('sha256', value, 'base64');
}

export class KnownStreams extends NameMap<CopiedStream> {
  readonly #connection: RedisConnection;
  readonly #clock: Clock;

  constructor(connection: RedisConnection, clock: Clock) {
    super();
    this.#connection = connection;
    this.#clock = clock;
  }

  /** @throws RedisError */
  async findStale(groupCalls: number): Promise<readonly StaleStream[]> {
    const suspects = [...this.entries].filter(([, copied]) => copied.groupCalls !== groupCalls).values();
    const stale: StaleStream[] = [];
    const checkSome = async (): Promise<void> => {
      for (const [name, copied] of suspects) {
        const { fingerprint, hasGroups } = await this.#read(name);
        const differs = fingerprint !== copied.fingerprint;
        if (differs || hasGroups) stale.push({ name, differs });
        else if (this.entries.get(name) === copied) this.set(name, { ...copied, groupCalls });
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_CHECKS }, checkSome));
    return stale;
  }

  /** A stream that is gone, or changes during the read, has no fingerprint. */
  async #read(name: Bytes): Promise<{ readonly fingerprint?: string; readonly hasGroups?: boolean }> {
    try {
      const groups = await new GroupReader(this.#connection, name, this.#clock).read();
      const end = await readerOf(this.#connection, name, 'stream').end();
      return end === undefined
        ? {}
        : { fingerprint: fingerprintOf(end, groups), hasGroups: groups.length > 0 };
    } catch (error) {
      if (error instanceof KeyRefused) return {};
      throw error;
    }
  }
}

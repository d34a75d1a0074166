/**
 * Maps each SCAN cursor to the key after which the scan continues. Redis clients parse a cursor as a number,
 * so it can't contain the key itself. Instead, the cursor is a hash. The gateway stores the key in the
 * cluster for an hour, under `<prefix>cursors/<cursor>`, so that any gateway can continue the scan.
 *
 * SCAN should work even while the cluster accepts no writes. So it waits only briefly for its cursor to be
 * stored, and does not wait at all if the last attempt failed.
 */
import { hash } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import { type CallOptions, isShiplogError } from '../../../client/index.ts';
import { type Clock, sleep } from '../../../env/time/clock.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { ReplyError } from '../../evaluator/resp/reply.ts';
import type { Cluster } from './cluster.ts';

export interface ScanPoint {
  readonly isHashed: boolean;
  /** The stored key after which the scan continues. */
  readonly after?: string;
}

export const START: ScanPoint = { isHashed: false };

/** Lua would round a number of more than 14 digits when converting it to a string. */
const CURSOR_MAX = 10 ** 14 - 1;
const STORE_WAIT_MS = 250;
const STORED_POINT = /^(hashed|ordinary) (.*)$/s;

export interface ScanCursorsDependencies {
  readonly cluster: Cluster;
  readonly clock: Clock;
  readonly warn: (message: string) => void;
}

export class ScanCursors {
  readonly prefix: string;
  readonly #dependencies: ScanCursorsDependencies;
  /** This gateway's latest cursors. Each has the size 1, so the limit is a count. */
  readonly #recent = new LRUCache<string, ScanPoint>({ max: GATEWAY_LIMITS.cursorsMax });
  /** False after storing a cursor has failed or was too slow, until a cursor is stored successfully. */
  #canStore = true;

  constructor(gatewayPrefix: string, dependencies: ScanCursorsDependencies) {
    this.prefix = `${gatewayPrefix}cursors/`;
    this.#dependencies = dependencies;
  }

  async cursorOf(point: ScanPoint): Promise<string> {
    const value = `${point.isHashed ? 'hashed' : 'ordinary'} ${point.after}`;
    const cursor = String(1 + (hash('sha256', value, 'buffer').readUIntBE(0, 6) % CURSOR_MAX));
    this.#recent.set(cursor, point);
    const storing = this.#store(cursor, value);
    if (this.#canStore) {
      const late = sleep(this.#dependencies.clock, STORE_WAIT_MS).then(() => false);
      this.#canStore = await Promise.race([storing, late]);
    }
    return cursor;
  }

  async pointOf(cursor: string, options: CallOptions): Promise<ScanPoint> {
    if (cursor === '0') return START;
    if (!/^\d{1,20}$/.test(cursor)) throw invalidCursor();
    const point = this.#recent.peek(cursor) ?? (await this.#readPoint(cursor, options));
    if (point !== undefined) return point;
    // FLUSHALL may have deleted the cursor. Restarting is safe, because SCAN may return duplicates. But if
    // cursors can't be stored, a client that alternates between gateways could restart forever.
    if (this.#canStore) return START;
    throw invalidCursor();
  }

  async #store(cursor: string, value: string): Promise<boolean> {
    const { cluster, warn } = this.#dependencies;
    try {
      await cluster.write([{ set: this.prefix + cursor, value, ttl: '1h' }], { timeout: '1s' });
      this.#canStore = true;
    } catch {
      warn(`can't write under ${this.prefix}, so only this gateway can continue a SCAN`);
      this.#canStore = false;
    }
    return this.#canStore;
  }

  async #readPoint(cursor: string, options: CallOptions): Promise<ScanPoint | undefined> {
    try {
      const stored = await this.#dependencies.cluster.read((client) =>
        client.get(this.prefix + cursor, options),
      );
      const [, kind, after] = STORED_POINT.exec(stored ?? '') ?? [];
      return after === undefined ? undefined : { isHashed: kind === 'hashed', after };
    } catch (error) {
      if (isShiplogError(error) && error.status === 403) return undefined;
      throw error;
    }
  }
}

function invalidCursor(): ReplyError {
  return new ReplyError('ERR invalid cursor');
}

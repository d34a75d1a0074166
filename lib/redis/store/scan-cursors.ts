/**
 * Clients take the cursor of a SCAN for a number, which can't hold a key. So a cursor is a hash of its place, and
 * the place is stored for an hour under `<prefix>cursors/<cursor>`, where every gateway finds it.
 *
 * SCAN is a read, so it waits for that write only briefly, and not at all while such writes fail.
 */
import { hash } from 'node:crypto';
import { type CallOptions, isShiplogError } from '../../client/index.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { ReplyError } from '../../evaluator/resp/reply.ts';
import type { Cluster } from './cluster.ts';

export interface Place {
  readonly isHashed: boolean;
  /** The last stored key of the previous page. */
  readonly after?: string;
}

export const START: Place = { isHashed: false };

/** Lua prints a number with up to 14 digits exactly. */
const CURSOR_MAX = 10 ** 14 - 1;
/** A client's next call may go to another gateway, so the reply waits this long for the place to be stored. */
const STORE_WAIT_MS = 250;
const STORED_PLACE = /^(hashed|ordinary) (.*)$/s;

export interface ScanCursorsParts {
  readonly cluster: Cluster;
  readonly clock: Clock;
  readonly warn: (message: string) => void;
}

export class ScanCursors {
  readonly prefix: string;
  readonly #parts: ScanCursorsParts;
  readonly #recent = new Map<string, Place>();
  /** False from a write of a place that has failed or is late, until the next one succeeds. */
  #canStore = true;

  constructor(gatewayPrefix: string, parts: ScanCursorsParts) {
    this.prefix = `${gatewayPrefix}cursors/`;
    this.#parts = parts;
  }

  async cursorOf(place: Place): Promise<string> {
    const value = `${place.isHashed ? 'hashed' : 'ordinary'} ${place.after}`;
    const cursor = String(1 + (hash('sha256', value, 'buffer').readUIntBE(0, 6) % CURSOR_MAX));
    this.#recent.delete(cursor);
    this.#recent.set(cursor, place);
    if (this.#recent.size > GATEWAY_LIMITS.cursorsMax) this.#recent.delete(this.#recent.keys().next().value!);
    const storing = this.#store(cursor, value);
    if (this.#canStore) {
      const late = sleep(this.#parts.clock, STORE_WAIT_MS).then(() => false);
      this.#canStore = await Promise.race([storing, late]);
    }
    return cursor;
  }

  async placeOf(cursor: string, options: CallOptions): Promise<Place> {
    if (cursor === '0') return START;
    if (!/^\d{1,20}$/.test(cursor)) throw invalidCursor();
    const place = this.#recent.get(cursor) ?? (await this.#readPlace(cursor, options));
    if (place !== undefined) return place;
    // A flush may have removed the place. A scan may return keys twice, so it can start over. But without stored
    // places, a client that alternates between gateways would start over for ever.
    if (this.#canStore) return START;
    throw invalidCursor();
  }

  async #store(cursor: string, value: string): Promise<boolean> {
    const { cluster, warn } = this.#parts;
    try {
      await cluster.write([{ set: this.prefix + cursor, value, ttl: '1h' }], { timeout: '1s' });
      this.#canStore = true;
    } catch {
      warn(`can't write under ${this.prefix}, so only this gateway can continue a SCAN`);
      this.#canStore = false;
    }
    return this.#canStore;
  }

  async #readPlace(cursor: string, options: CallOptions): Promise<Place | undefined> {
    try {
      const stored = await this.#parts.cluster.read((client) => client.get(this.prefix + cursor, options));
      const [, kind, after] = STORED_PLACE.exec(stored ?? '') ?? [];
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

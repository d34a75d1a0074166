/**
 * Clients take the cursor of a SCAN for a number, which can't hold a key. So a cursor is a hash of its place, and
 * the place is stored for an hour under `<prefix>cursors/<cursor>`, where every gateway finds it.
 */
import { hash } from 'node:crypto';
import { type CallOptions, isShiplogError } from '../../client/index.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { ReplyError } from '../resp/reply.ts';
import type { Cluster } from './cluster.ts';

export interface Place {
  readonly isHashed: boolean;
  /** The last stored key of the previous page. */
  readonly after?: string;
}

export const START: Place = { isHashed: false };

/** Lua prints a number with up to 14 digits exactly. */
const CURSOR_MAX = 10 ** 14 - 1;
const STORED_PLACE = /^(hashed|ordinary) (.*)$/s;

export class ScanCursors {
  readonly #cluster: Cluster;
  readonly #prefix: string;
  readonly #warn: (message: string) => void;
  readonly #recent = new Map<string, Place>();

  constructor(cluster: Cluster, gatewayPrefix: string, warn: (message: string) => void) {
    this.#cluster = cluster;
    this.#prefix = `${gatewayPrefix}cursors/`;
    this.#warn = warn;
  }

  async cursorOf(place: Place): Promise<string> {
    const value = `${place.isHashed ? 'hashed' : 'ordinary'} ${place.after}`;
    const cursor = String(1 + (hash('sha256', value, 'buffer').readUIntBE(0, 6) % CURSOR_MAX));
    this.#recent.delete(cursor);
    this.#recent.set(cursor, place);
    if (this.#recent.size > GATEWAY_LIMITS.cursorsMax) this.#recent.delete(this.#recent.keys().next().value!);
    // SCAN is a read, so it goes on with a token for reads, and while the cluster takes no writes.
    await this.#cluster
      .write([{ set: this.#prefix + cursor, value, ttl: '1h' }], { timeout: '1s' })
      .catch(() => this.#warn(`can't write under ${this.#prefix}, so only this gateway can continue a SCAN`));
    return cursor;
  }

  async placeOf(cursor: string, options: CallOptions): Promise<Place> {
    const place =
      cursor === '0' ? START : (this.#recent.get(cursor) ?? (await this.#readPlace(cursor, options)));
    if (place === undefined) throw new ReplyError('ERR invalid cursor');
    return place;
  }

  async #readPlace(cursor: string, options: CallOptions): Promise<Place | undefined> {
    if (!/^\d{1,14}$/.test(cursor)) return undefined;
    try {
      const stored = await this.#cluster.read((client) => client.get(this.#prefix + cursor, options));
      const [, kind, after] = STORED_PLACE.exec(stored ?? '') ?? [];
      return after === undefined ? undefined : { isHashed: kind === 'hashed', after };
    } catch (error) {
      if (isShiplogError(error) && error.status === 403) return undefined;
      throw error;
    }
  }
}

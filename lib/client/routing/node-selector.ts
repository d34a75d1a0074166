/**
 * Remembers which node gets the client's reads, and which gets its writes.
 *
 * - Reads stay with one node until that node fails.
 * - Writes go to the primary. Until the client has found the primary, they go to any node, which forwards
 *   them.
 */
import type { Channel } from '../request/channel.ts';
import { Exchange } from '../request/exchange.ts';

/** A search for the primary takes at most this long, and no other search starts in that time. */
const SEARCH_MS = 500;

export class NodeSelector {
  readonly urls: readonly string[];
  readonly #channel: Channel;
  readonly #confirmedUrls = new Set<string>();
  #reader: string;
  #writer: string;
  #searchedMs = -Infinity;

  constructor(urls: readonly string[], channel: Channel) {
    this.urls = urls;
    this.#channel = channel;
    this.#reader = this.#writer = urls[0]!;
  }

  urlFor(isWrite: boolean): string {
    return isWrite ? this.#writer : this.#reader;
  }

  /** Returns whether a node has ever responded at this URL, which rules out a typo in the URL. */
  isConfirmed(url: string): boolean {
    return this.#confirmedUrls.has(url);
  }

  confirm(url: string): void {
    this.#confirmedUrls.add(url);
  }

  notePrimary(url: string): void {
    this.#writer = url;
  }

  /**
   * Switches from the node at `url` to the next node. The switch affects writes if `isWrite` is true, and
   * reads otherwise. Nothing changes if another call has already switched away from `url`.
   */
  leave(url: string, isWrite: boolean): void {
    if (url !== this.urlFor(isWrite)) return;
    const next = this.urls[(this.urls.indexOf(url) + 1) % this.urls.length]!;
    if (isWrite) {
      this.#writer = next;
      this.findPrimary();
    } else {
      this.#reader = next;
    }
  }

  /** Asks all nodes in the background whether they are the primary, and directs later writes to the primary. */
  findPrimary(): void {
    const nowMs = this.#channel.timers.monotonicMs();
    if (this.urls.length === 1 || nowMs - this.#searchedMs < SEARCH_MS) return;
    this.#searchedMs = nowMs;
    // Ignore errors: the search simply skips a node that does not respond.
    for (const url of this.urls) this.#askWhetherPrimary(url).catch(() => {});
  }

  async #askWhetherPrimary(url: string): Promise<void> {
    const exchange = new Exchange(this.#channel, url, { totalMs: SEARCH_MS, refusesRedirects: true });
    await exchange.send({ method: 'HEAD', target: '/primary' });
    await exchange.text();
    if (exchange.status === 200) this.notePrimary(url);
  }
}

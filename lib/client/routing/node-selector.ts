/**
 * Remembers which node gets the client's reads, and which gets its writes.
 *
 * - Reads go where `ReadRouter` says.
 * - Writes go to the primary. Until the client has found the primary, they go to any node, which forwards
 *   them.
 * - Reads and writes both leave a node that another node has overtaken. So a program waits for a frozen
 *   primary once, and not once for its reads and again for its writes.
 */
import type { Channel } from '../request/channel.ts';
import { Exchange } from '../request/exchange.ts';
import type { ReadRouter } from './read-router.ts';

/** A search for the primary takes at most this long, and no other search starts in that time. */
const SEARCH_MS = 500;
/** A node that takes longer for a health check counts as gone. The time allows for a distant TLS handshake. */
const HEALTH_CHECK_MS = 1_000;
/** A healthy primary passes this check, and so does a replica that keeps up with one. */
const PRIMARY_IN_REACH = '/readyz?max_lag=500ms';

export class NodeSelector {
  readonly urls: readonly string[];
  readonly #channel: Channel;
  readonly #confirmedUrls = new Set<string>();
  readonly #reads: ReadRouter;
  #writer: string;
  #searchedMs = -Infinity;
  /** This is true if a search for the primary was put off. A later write starts that search. */
  #isSearchDue = false;
  /** The node whose last response said that it is a primary that may have been replaced. */
  #isolatedUrl: string | undefined;

  constructor(urls: readonly string[], channel: Channel, reads: ReadRouter) {
    this.urls = urls;
    this.#channel = channel;
    this.#reads = reads;
    this.#writer = urls[0]!;
  }

  /** @param min the position that a read asks for. */
  urlFor(isWrite: boolean, min?: string): string {
    if (isWrite && this.#isSearchDue) this.findPrimary();
    return isWrite ? this.#writer : this.#reads.next(min);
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
    this.noteTakesWrites(url);
  }

  /** Moves reads to the node that gets the writes. */
  readAtWriter(): void {
    this.#reads.pin(this.#writer);
  }

  /** Records whether the node's latest response had the header `Shiplog-Step: alone`. */
  noteIsolation(url: string, isIsolated: boolean): void {
    if (isIsolated) {
      this.#isolatedUrl = url;
      this.findPrimary();
    } else if (url === this.#isolatedUrl) {
      this.#isolatedUrl = undefined;
    }
  }

  /** Moves reads from an isolated primary to this node, which executes writes or forwards them. */
  noteTakesWrites(url: string): void {
    if (this.#isolatedUrl === undefined || this.#isolatedUrl === url) return;
    this.#reads.leave(this.#isolatedUrl, url);
    // From here on, the probes tell whether that node is still isolated.
    this.#isolatedUrl = undefined;
  }

  /** Moves reads and writes from a node that has not responded to a request, to the node that has. */
  noteOvertaken(silentUrl: string, respondingUrl: string): void {
    if (silentUrl === respondingUrl) return;
    this.#reads.leave(silentUrl, respondingUrl);
    if (this.#writer === silentUrl) {
      this.#writer = respondingUrl;
      this.#isSearchDue = true;
    }
  }

  /** Moves writes or reads from `url` to the next node, unless another call has already done so. */
  leave(url: string, isWrite: boolean): void {
    const next = this.urls[(this.urls.indexOf(url) + 1) % this.urls.length]!;
    if (!isWrite) {
      this.#reads.leave(url, next);
    } else if (url === this.#writer) {
      this.#writer = next;
      this.findPrimary();
    }
  }

  /** Asks all nodes in the background whether they are the primary, and directs later writes to the primary. */
  findPrimary(): void {
    if (this.urls.length === 1) return;
    const nowMs = this.#channel.timers.monotonicMs();
    this.#isSearchDue = nowMs - this.#searchedMs < SEARCH_MS;
    if (this.#isSearchDue) return;
    this.#searchedMs = nowMs;
    // The search skips a node that does not respond.
    for (const url of this.urls) this.#askWhetherPrimary(url).catch(() => {});
  }

  /** Asks all nodes, and resolves with true as soon as one is a primary or keeps up with one. */
  hasPrimary(): Promise<boolean> {
    const urls = [...new Set([this.#writer, ...this.urls])];
    return new Promise((resolve) => {
      const checks = urls.map(async (url) => {
        if (await this.#passes(url, PRIMARY_IN_REACH, HEALTH_CHECK_MS)) resolve(true);
      });
      void Promise.allSettled(checks).then(() => resolve(false));
    });
  }

  /** Resolves with true if the node says in time that it is the primary. */
  isPrimary(url: string): Promise<boolean> {
    return this.#passes(url, '/primary', HEALTH_CHECK_MS).catch(() => false);
  }

  async #askWhetherPrimary(url: string): Promise<void> {
    if (await this.#passes(url, '/primary', SEARCH_MS)) this.notePrimary(url);
  }

  async #passes(url: string, target: string, totalMs: number): Promise<boolean> {
    const exchange = new Exchange(this.#channel, url, { totalMs, refusesRedirects: true });
    await exchange.send({ method: 'HEAD', target });
    await exchange.text();
    return exchange.status === 200;
  }
}

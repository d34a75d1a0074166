/** At most this many tabs stream at a time. When one more tab starts, the oldest stream is closed. */
const STREAMS_MAX = 3;

/** A tab sends this message to the other tabs when it opens or closes its stream. */
interface Announcement {
  readonly tabId: number;
  readonly isStreaming: boolean;
}

/**
 * Decides when this tab may keep a streaming request open.
 *
 * A browser opens at most six HTTP/1.1 connections to a node, for all tabs together. Six streams would block
 * every other request. So a hidden tab never streams, and only the few newest streams stay open.
 */
export class StreamPermit {
  readonly #tabId = Math.random();
  readonly #otherTabs = new BroadcastChannel('streams');
  /** The ids of the other tabs that are streaming, and began to stream after this tab did. */
  readonly #laterTabIds = new Set<number>();
  #held: AbortController | undefined;

  constructor() {
    this.#otherTabs.addEventListener('message', ({ data }: MessageEvent<Announcement>) => {
      if (data.isStreaming) this.#laterTabIds.add(data.tabId);
      else this.#laterTabIds.delete(data.tabId);
      if (this.#laterTabIds.size >= STREAMS_MAX) this.release();
    });
    document.addEventListener('visibilitychange', () => document.hidden && this.release());
    addEventListener('pagehide', () => this.release());
  }

  /** Takes the permit, and returns a signal that aborts when this tab has to close its stream. */
  take(): AbortSignal {
    this.#laterTabIds.clear();
    this.#held = new AbortController();
    this.#announce(true);
    return this.#held.signal;
  }

  release(): void {
    if (this.#held === undefined) return;
    this.#held.abort();
    this.#held = undefined;
    this.#announce(false);
  }

  #announce(isStreaming: boolean): void {
    this.#otherTabs.postMessage({ tabId: this.#tabId, isStreaming } satisfies Announcement);
  }
}

/**
 * The time by which keys expire. The primary's clock sets it, and all nodes go by it: a replica takes it from
 * heartbeats, and counts on by its own monotonic clock while none come. It never goes back, and runs on
 * through changes of the primary.
 *
 * Where the primary's clock is set, or a new primary has another time, the difference is made up by a
 * hundredth of what passes: keys live a hundredth longer or shorter for a while, and none expire all at once.
 *
 * A suspend of the machine is time that has really passed, so it counts in full and at once.
 */
import { type SuspendClock, SuspendDetector } from '../../env/time/suspend-detector.ts';

export interface ClusterTimeOptions {
  readonly clock: SuspendClock;
  /** Is this node the primary? */
  readonly leads: () => boolean;
  /** So far was this node's clock ahead of the time of the cluster when the node ran last. Default: 0. */
  readonly clockAheadMs?: number | undefined;
}

/** Of the time that passes: how fast the primary gets closer to its own clock. */
const PRIMARY_SHARE = 0.01;
/** How fast a replica that is ahead lets the primary catch up: faster than that can run away. */
const REPLICA_SHARE = 0.05;
/**
 * A stream that is silent for less is dropped. A node that is further ahead was wrong: it led a part of the
 * cluster that was cut off, for instance.
 */
const LATE_MS_MAX = 15_000;

export class ClusterTime {
  readonly #options: ClusterTimeOptions;
  readonly #suspends: SuspendDetector;
  #ms: number;
  /** Of this node's monotonic clock, when it was `#ms`. */
  #atMs: number;
  /** By so much this node was ahead of the primary when that spoke last. */
  #aheadMs = 0;
  /** False while this node only has its own clock to go by. */
  #isKnown = false;
  /** The monotonic time until which heartbeats from before the last suspend may still arrive. */
  #wakingUntilMs = Number.NEGATIVE_INFINITY;

  constructor(options: ClusterTimeOptions) {
    this.#options = options;
    this.#ms = options.clock.wallMs() - (options.clockAheadMs ?? 0);
    this.#atMs = options.clock.monotonicMs();
    this.#suspends = new SuspendDetector(options.clock);
  }

  /** In whole milliseconds since 1970. */
  nowMs(): number {
    this.#advance();
    return Math.floor(this.#ms);
  }

  /** False until this node has heard of a primary, or is one: it goes by its own clock then. */
  get isKnown(): boolean {
    return this.#isKnown;
  }

  /** So far is this node's own clock ahead. */
  get clockAheadMs(): number {
    return this.#options.clock.wallMs() - this.nowMs();
  }

  /** What another node says; that was sent a moment ago. */
  hear(primaryMs: number): void {
    this.#advance();
    const isOwnGuess = !this.#isKnown;
    // A heartbeat that waited in a socket during a suspend would bring expired keys back.
    const isWaking = this.#atMs < this.#wakingUntilMs;
    if (!isOwnGuess && isWaking && primaryMs < this.#ms) return;
    this.#isKnown = true;
    this.#aheadMs = Math.max(0, this.#ms - primaryMs);
    // One that was long on its way says too little, and the next ones correct it. None is so late that it
    // explains more than that.
    if (!isOwnGuess && this.#aheadMs > 0 && this.#aheadMs < LATE_MS_MAX) return;
    this.#ms = primaryMs;
    this.#aheadMs = 0;
  }

  /** It has been this time already: the log says so. */
  hasBeen(ms: number): void {
    this.#advance();
    this.#ms = Math.max(this.#ms, ms);
  }

  #advance(): void {
    const { clock, leads } = this.#options;
    const atMs = clock.monotonicMs();
    const wallMs = clock.wallMs();
    const suspendedMs = this.#suspends.takeSuspendedMs(atMs, wallMs);
    if (suspendedMs > 0) {
      this.#ms += suspendedMs;
      this.#wakingUntilMs = atMs + LATE_MS_MAX;
    }
    const passedMs = atMs - this.#atMs;
    if (passedMs <= 0) return;
    this.#atMs = atMs;
    this.#ms += passedMs;
    if (leads()) {
      this.#isKnown = true;
      this.#aheadMs = 0;
      const missingMs = wallMs - this.#ms;
      // A clock tells whole milliseconds: within one, it agrees.
      if (Math.abs(missingMs) > 1) {
        this.#ms += Math.sign(missingMs) * Math.min(Math.abs(missingMs), PRIMARY_SHARE * passedMs);
      }
    } else if (this.#aheadMs > 0) {
      const givenBackMs = Math.min(this.#aheadMs, REPLICA_SHARE * passedMs);
      this.#aheadMs -= givenBackMs;
      this.#ms -= givenBackMs;
    }
  }
}

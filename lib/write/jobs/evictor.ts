/**
 * Keeps the prefixes of the option `evict` within their bounds. The primary begins an `EvictionRound` whenever a
 * meter shows an excess. Replicas keep the meters too, so a new primary goes on at once. No write is refused.
 */
import { readableBytes, readableDuration } from '../../base/readable-units.ts';
import { mixText } from '../../base/text-hash.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { TICK_MS } from '../../env/time/ticks.ts';
import type { CheckFailure } from '../../protocol/check-document.ts';
import {
  type BoundStatus,
  type EvictionBound,
  SPARED_TTL_MS,
  doubtAbout,
} from '../../protocol/eviction-bound.ts';
import { BackgroundJob, type PlannedPass } from './background-job.ts';
import {
  type EvictionParts,
  EvictionRound,
  HEADROOM_SHARE,
  type SparedKeys,
  isCrowded,
} from './eviction-round.ts';
import type { MeteredPrefixes } from './metered-prefixes.ts';

export interface EvictorOptions extends EvictionParts {
  readonly meters: Pick<MeteredPrefixes, 'choose' | 'sizeOf'>;
  readonly logger: Logger;
  /** Returns whether this node accepts writes now. */
  readonly isWritable: () => boolean;
}

interface BoundState {
  readonly bound: EvictionBound;
  /** Ends the running round when the bound is changed or removed. */
  readonly ending: AbortController;
  readonly warning: LogOnce;
  evictedKeys: number;
  /** What the last round could not evict. */
  spared: SparedKeys;
  isRunning: boolean;
  lastChange?: { readonly bytes: number; readonly atMs: number };
  /** After a round without success, the next one waits for this time, or for the meter to pass this mark. */
  pause?: { readonly untilMs: number; readonly untilBytes: number } | undefined;
}

const INTERVAL_MS = 100;
/** A bound is at risk if the writes that its meter lacks could exceed it by this share. */
const LAG_SHARE = 0.1;
/** A prefix whose size has not changed for this long is taken to have no part in SQLite's backlog. */
const ACTIVE_MS = 5_000;
const PAUSE_MS_MIN = 5_000;
/** A pause is this many times as long as its round, so that futile scans of a large prefix cost little. */
const PAUSE_FACTOR = 20;

export class Evictor extends BackgroundJob {
  readonly #options: EvictorOptions;
  #states: readonly BoundState[] = [];
  /** True while no prefix has changed lately. Only a write that reaches SQLite ends that. */
  #isAtRest = false;

  constructor(options: EvictorOptions) {
    super(options.clock);
    this.#options = options;
  }

  /** Is equal on nodes with the same bounds, in any order, and undefined without bounds. Heartbeats carry it. */
  get boundsHash(): number | undefined {
    if (this.#states.length === 0) return undefined;
    const texts = this.#states.map(({ bound }) => textOf(bound));
    return mixText(0, texts.toSorted().join()) >>> 0;
  }

  /** Replaces the bounds. */
  apply(bounds: readonly EvictionBound[]): void {
    if (this.stopping.aborted) return;
    const before = this.#states;
    this.#states = bounds.map((bound) => {
      const known = before.find((state) => state.bound.prefix === bound.prefix);
      if (known !== undefined && textOf(known.bound) === textOf(bound)) return known;
      return this.#newState(bound, known?.evictedKeys ?? 0);
    });
    for (const state of before) if (!this.#states.includes(state)) state.ending.abort();
    const prefixes = bounds.map(({ prefix }) => prefix);
    this.#options.meters.choose('bounds', prefixes);
    this.replan();
  }

  /** Begins the rounds that are due. Call this whenever writes reach SQLite, because that moves the meters. */
  override wake(): void {
    if (this.#isAtRest) this.replan();
    this.#beginDueRounds();
  }

  status(): readonly BoundStatus[] {
    return this.#states.map(({ bound, evictedKeys }) => {
      const { bytes: usedBytes, isCounting } = this.#options.meters.sizeOf(bound.prefix);
      return { ...bound, usedBytes, isCounting, evictedKeys };
    });
  }

  /** Says why this node, as the primary, can't keep a bound. */
  failure(): CheckFailure | undefined {
    for (const { bound, spared, warning } of this.#states) {
      const { prefix, boundBytes } = bound;
      if (this.#options.meters.sizeOf(prefix).bytes <= boundBytes) continue;
      if (warning.reason !== undefined) {
        return {
          cause: `keys under ${prefix} can't be evicted: ${warning.reason}`,
          remedy: 'mend that cause',
        };
      }
      if (isCrowded(bound, spared)) return crowdingOf(bound, spared);
    }
    return undefined;
  }

  override stop(): void {
    super.stop();
    for (const { ending } of this.#states) ending.abort();
  }

  #newState(bound: EvictionBound, evictedKeys: number): BoundState {
    const { logger } = this.#options;
    const doubt = doubtAbout(bound);
    if (doubt !== undefined) logger.warn(doubt);
    const warning = new LogOnce(logger, 'keys could not be evicted; trying again');
    const spared = { sparedBytes: 0, shortLivedBytes: 0 };
    return { bound, ending: new AbortController(), warning, evictedKeys, spared, isRunning: false };
  }

  /** A round can also become due without a write: by a promotion, a new bound, or the end of a pause. */
  protected plan(): PlannedPass | undefined {
    this.#watchBacklog();
    if (this.#states.length === 0) return undefined;
    const run = (): void => {
      this.replan();
      this.#beginDueRounds();
    };
    return { restMs: this.#isAtRest ? TICK_MS : INTERVAL_MS, meetsTicks: true, run };
  }

  /**
   * The meters trail the log by SQLite's backlog, in which a fast client can write a small bound several times
   * over. So the backlog has to stay short while that is a risk. A large bound is never at risk.
   */
  #watchBacklog(): void {
    const { meters, table, clock, isWritable } = this.#options;
    const nowMs = clock.monotonicMs();
    let isAtRisk = false;
    this.#isAtRest = this.#states.length > 0;
    for (const state of this.#states) {
      const { bound, spared } = state;
      const { bytes } = meters.sizeOf(bound.prefix);
      if (bytes !== state.lastChange?.bytes) state.lastChange = { bytes, atMs: nowMs };
      const hasChanged = nowMs - state.lastChange.atMs < ACTIVE_MS;
      if (hasChanged) this.#isAtRest = false;
      const isActive = hasChanged && !isCrowded(bound, spared);
      isAtRisk ||=
        isActive &&
        table.unappliedBytes > Math.max(bound.boundBytes - bytes, 0) + LAG_SHARE * bound.boundBytes;
    }
    table.keepBacklogShort(isAtRisk && isWritable());
  }

  #beginDueRounds(): void {
    for (const state of this.#states) if (this.#isDue(state)) void this.#run(state);
  }

  #isDue({ bound, isRunning, pause }: BoundState): boolean {
    const { meters, clock, isWritable } = this.#options;
    const { bytes } = meters.sizeOf(bound.prefix);
    if (this.stopping.aborted || isRunning || bytes <= bound.boundBytes || !isWritable()) return false;
    return pause === undefined || clock.monotonicMs() >= pause.untilMs || bytes > pause.untilBytes;
  }

  async #run(state: BoundState): Promise<void> {
    const { meters, clock, isWritable } = this.#options;
    const { bound, ending, warning } = state;
    const begunMs = clock.monotonicMs();
    const usedBytes = meters.sizeOf(bound.prefix).bytes;
    const onEvicted = (keyCount: number): void => void (state.evictedKeys += keyCount);
    let hasSucceeded = false;
    state.isRunning = true;
    try {
      const round = new EvictionRound(this.#options, { bound, usedBytes, signal: ending.signal, onEvicted });
      const { hadVictims, ...spared } = await round.run();
      state.spared = spared;
      hasSucceeded = hadVictims && !isCrowded(bound, spared);
      warning.end();
    } catch (error) {
      // A failure is expected if the bound has changed, or if this node is stopping or no longer the primary.
      if (!ending.signal.aborted && isWritable()) warning.note(error, { prefix: bound.prefix });
    }
    const nowMs = clock.monotonicMs();
    state.isRunning = false;
    state.pause = hasSucceeded
      ? undefined
      : {
          untilMs: nowMs + Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (nowMs - begunMs)),
          untilBytes: meters.sizeOf(bound.prefix).bytes + HEADROOM_SHARE * bound.boundBytes,
        };
    this.wake();
  }
}

/** Blames the larger group of spared keys, because each group has a remedy of its own. */
function crowdingOf(bound: EvictionBound, { sparedBytes, shortLivedBytes }: SparedKeys): CheckFailure {
  const { prefix, boundBytes, evictsAll, sparedTtlMs = SPARED_TTL_MS } = bound;
  const cause = `${readableBytes(sparedBytes)} under ${prefix} may not be evicted, and its bound is ${readableBytes(boundBytes)}`;
  if (shortLivedBytes > sparedBytes / 2) {
    return {
      cause: `${cause}: most of those keys end within ${readableDuration(sparedTtlMs)}`,
      remedy:
        'give cache entries a longer TTL, raise the bound, or spare less: add ",spare=10s" if no lock there lives longer',
    };
  }
  if (evictsAll) {
    return { cause: `${cause}: most of those keys are locks, lists or streams`, remedy: 'raise the bound' };
  }
  return {
    cause: `${cause}: most of those keys have no deadline`,
    remedy: 'raise the bound, or add ",all" if keys without a deadline may go',
  };
}

/** A bound without `spare` and `async` has the text that it has in release 0.31, so that both compute one hash. */
function textOf({ prefix, boundBytes, evictsAll, sparedTtlMs, isAsync }: EvictionBound): string {
  const terms = [prefix, boundBytes, evictsAll, sparedTtlMs, isAsync];
  return JSON.stringify(terms.filter((term) => term !== undefined));
}

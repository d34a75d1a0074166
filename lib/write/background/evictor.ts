/**
 * Enforces the size limits (bounds) that the option `evict` sets for key prefixes. The primary starts an
 * `EvictionPass` whenever a prefix exceeds its limit, and rejects no write. Replicas measure the sizes too,
 * so a new primary can evict at once.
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
import { BackgroundTask, type PlannedPass } from './background-task.ts';
import {
  type EvictionDependencies,
  EvictionPass,
  HEADROOM_SHARE,
  type SparedKeys,
  isCrowded,
} from './eviction-pass.ts';
import type { MeteredPrefixes } from './metered-prefixes.ts';

export interface EvictorOptions extends EvictionDependencies {
  readonly meters: Pick<MeteredPrefixes, 'choose' | 'sizeOf'>;
  readonly logger: Logger;
  readonly isWritable: () => boolean;
}

interface BoundState {
  readonly bound: EvictionBound;
  /** Aborts a running pass when its bound is changed or removed. */
  readonly ending: AbortController;
  readonly warning: LogOnce;
  evictedKeys: number;
  /** As measured by the last pass. */
  spared: SparedKeys;
  isRunning: boolean;
  lastChange?: { readonly bytes: number; readonly atMs: number };
  /** The back-off after a pass that failed or freed too little. It ends at either limit. */
  pause?: { readonly untilMs: number; readonly untilBytes: number } | undefined;
}

const INTERVAL_MS = 100;
/** The share by which unapplied writes may take a prefix over its bound (see `#watchBacklog`). */
const LAG_SHARE = 0.1;
/** A prefix whose size has not changed for this long is assumed to have no unapplied writes. */
const ACTIVE_MS = 5_000;
const PAUSE_MS_MIN = 5_000;
/** The back-off as a multiple of the pass's duration, so that futile scans of a large prefix cost little. */
const PAUSE_FACTOR = 20;

export class Evictor extends BackgroundTask {
  readonly #options: EvictorOptions;
  #states: readonly BoundState[] = [];
  /** True if no prefix has changed its size recently. Checks are then rarer, until the next write. */
  #isIdle = false;

  constructor(options: EvictorOptions) {
    super(options.clock);
    this.#options = options;
  }

  /** Heartbeats carry this hash, so that nodes can compare their bounds. */
  get boundsHash(): number | undefined {
    if (this.#states.length === 0) return undefined;
    const texts = this.#states.map(({ bound }) => textOf(bound));
    return mixText(0, texts.toSorted().join()) >>> 0;
  }

  /** Replaces the bounds, and aborts the passes whose bound has changed. */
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

  /** Call this whenever SQLite has applied writes, because the measured sizes change then. */
  override wake(): void {
    if (this.#isIdle) this.replan();
    this.#beginDuePasses();
  }

  status(): readonly BoundStatus[] {
    return this.#states.map(({ bound, evictedKeys }) => {
      const { bytes: usedBytes, isCounting } = this.#options.meters.sizeOf(bound.prefix);
      return { ...bound, usedBytes, isCounting, evictedKeys };
    });
  }

  /** Explains why eviction can't keep a prefix within its size limit, or returns undefined if it can. */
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

  /** Eviction can become due without a write: after a promotion, a change of a bound, or a back-off. */
  protected plan(): PlannedPass | undefined {
    this.#watchBacklog();
    if (this.#states.length === 0) return undefined;
    const run = (): void => {
      this.replan();
      this.#beginDuePasses();
    };
    return { pauseMs: this.#isIdle ? TICK_MS : INTERVAL_MS, meetsTicks: true, run };
  }

  /**
   * Measured sizes include only what SQLite has applied. Makes SQLite catch up sooner if its backlog could
   * take a prefix far over its bound unnoticed.
   */
  #watchBacklog(): void {
    const { meters, table, clock, isWritable } = this.#options;
    const nowMs = clock.monotonicMs();
    let isAtRisk = false;
    this.#isIdle = this.#states.length > 0;
    for (const state of this.#states) {
      const { bound, spared } = state;
      const { bytes } = meters.sizeOf(bound.prefix);
      if (bytes !== state.lastChange?.bytes) state.lastChange = { bytes, atMs: nowMs };
      const hasChanged = nowMs - state.lastChange.atMs < ACTIVE_MS;
      if (hasChanged) this.#isIdle = false;
      const isActive = hasChanged && !isCrowded(bound, spared);
      isAtRisk ||=
        isActive &&
        table.unappliedBytes > Math.max(bound.boundBytes - bytes, 0) + LAG_SHARE * bound.boundBytes;
    }
    table.keepBacklogShort(isAtRisk && isWritable());
  }

  #beginDuePasses(): void {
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
      const pass = new EvictionPass(this.#options, { bound, usedBytes, signal: ending.signal, onEvicted });
      const { hadVictims, ...spared } = await pass.run();
      state.spared = spared;
      hasSucceeded = hadVictims && !isCrowded(bound, spared);
      warning.end();
    } catch (error) {
      // A failure is expected if the bound has changed, or this node is stopping or no longer the primary.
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

/** Tells the operator why most keys of a crowded prefix are spared, and what to do about it. */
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

/** Nodes compare the hash of this text, so it must be the same in every release. */
function textOf({ prefix, boundBytes, evictsAll, sparedTtlMs, isAsync }: EvictionBound): string {
  const terms = [prefix, boundBytes, evictsAll, sparedTtlMs, isAsync];
  return JSON.stringify(terms.filter((term) => term !== undefined));
}

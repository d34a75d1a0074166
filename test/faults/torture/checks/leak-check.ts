/** Decides whether a node leaks memory, from one sample after each round. */
import { KIB, MIB } from '../../../../lib/base/limits.ts';
import { grownBy } from './growth.ts';

/** In the first rounds, V8 compiles the code, and the node's pools of buffers fill. */
const WARM_UP_ROUNDS = 6;
const SAMPLES_MIN = 6;
/** V8 goes on compiling code that seldom runs. */
const LIVE_GROWTH_BYTES_MAX = 3 * MIB;
/** A node keeps a record of each segment. The campaigns have tiny segments, and delete none. */
const BYTES_PER_SEGMENT_MAX = KIB;
/** The heaps of other threads swing with their garbage, and malloc keeps the memory of a peak. */
const OTHER_GROWTH_BYTES_MAX = 20 * MIB;
/** A run that is all warm-up finds only what grows by megabytes a second. */
const WARM_UP_GROWTH_BYTES_MAX = 64 * MIB;

export interface MemorySample {
  readonly atMs: number;
  /** The objects and buffers of the main thread that survive a garbage collection. */
  readonly liveBytes: number;
  /** The resident memory outside the main thread's heap: buffers, other threads, SQLite and malloc. */
  readonly otherBytes: number;
  readonly segmentCount: number;
}

export interface MemoryVerdict {
  /** False if too few samples follow the warm-up, so that only a gross leak was looked for. */
  readonly isWarm: boolean;
  readonly isLeaking: boolean;
  readonly description: string;
}

/** @param all at least two samples. */
export function judgeMemory(all: readonly MemorySample[]): MemoryVerdict {
  const warm = all.slice(WARM_UP_ROUNDS);
  const isWarm = warm.length >= SAMPLES_MIN;
  const samples = isWarm ? warm : all;
  const growthOf = (field: keyof MemorySample): number =>
    grownBy(samples.map((sample) => ({ atMs: sample.atMs, value: sample[field] })));
  const [live, other] = [growthOf('liveBytes'), growthOf('otherBytes')];
  const [liveMax, otherMax] = isWarm
    ? [LIVE_GROWTH_BYTES_MAX + growthOf('segmentCount') * BYTES_PER_SEGMENT_MAX, OTHER_GROWTH_BYTES_MAX]
    : [WARM_UP_GROWTH_BYTES_MAX, WARM_UP_GROWTH_BYTES_MAX];
  return {
    isWarm,
    isLeaking: live > liveMax || other > otherMax,
    description:
      `in ${samples.length} rounds ${isWarm ? 'after' : 'of'} the warm-up, live memory grew by ${mib(live)} ` +
      `(${mib(liveMax)} allowed), and other memory by ${mib(other)} (${mib(otherMax)} allowed)`,
  };
}

function mib(bytes: number): string {
  return `${(bytes / MIB).toFixed(1)} MiB`;
}

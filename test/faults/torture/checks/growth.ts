/**
 * Does something grow? The median of the slopes between all pairs of samples (Theil and Sen): up to a
 * quarter of them may be anything. Pure.
 */
export interface Sample {
  readonly atMs: number;
  readonly value: number;
}

/** The pairs grow with the square, and an hour has ten thousand samples. */
const SAMPLES_MAX = 2_000;

/** By how much it has grown from the first sample to the last one, along that slope. */
export function grownBy(all: readonly Sample[]): number {
  const step = Math.ceil(all.length / SAMPLES_MAX);
  const samples = all.filter((_, index) => index % step === 0);
  const slopes = Float64Array.from(
    samples.flatMap((from, index) =>
      samples.slice(index + 1).map((to) => (to.value - from.value) / (to.atMs - from.atMs)),
    ),
  );
  if (slopes.length === 0) throw new Error(`${all.length} samples are too few for a slope`);
  slopes.sort();
  return slopes[slopes.length >> 1]! * (all.at(-1)!.atMs - all[0]!.atMs);
}

/** Rounds at whose end something may just be going on, like a thread that reads the whole table. */
const UNQUIET_ROUNDS_MAX = 4;

/**
 * How many more are open in the end than after the first round. What is left open stays so: what was closed
 * in any of the last rounds had only been needed for a while.
 */
export function leftOpen(counts: readonly number[]): number {
  return Math.min(...counts.slice(-1 - UNQUIET_ROUNDS_MAX)) - counts[0]!;
}

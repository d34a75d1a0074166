/** Chooses the seeds of a run. README.md in this folder describes the variables. */
import { randomInt } from 'node:crypto';
import { VARIANTS, type Variant } from './variants.ts';

export const REPLAYED_SEED = numberIn('LIKE_VALKEY_SEED');
const SECONDS = numberIn('LIKE_VALKEY_SECONDS');

/** The variants share the time equally. */
export function msPerVariantOf(variants: readonly Variant[]): number | undefined {
  return SECONDS === undefined ? undefined : (1_000 * SECONDS) / variants.length;
}

export function* seedsFor(variant: Variant, variants = VARIANTS): Generator<number, void> {
  const durationMs = msPerVariantOf(variants);
  if (durationMs !== undefined) {
    const endMs = performance.now() + durationMs;
    while (performance.now() < endMs) yield REPLAYED_SEED ?? freshSeed();
  } else if (REPLAYED_SEED !== undefined) yield REPLAYED_SEED;
  else if (process.env['CI']) yield* fixedSeedsFor(variant, variants);
  else yield* Array.from({ length: variant.roundCount }, freshSeed);
}

/** Each variant goes on where the previous one has ended. */
export function fixedSeedsFor(variant: Variant, variants = VARIANTS): number[] {
  const first = variants
    .slice(0, variants.indexOf(variant))
    .reduce((sum, { roundCount }) => sum + roundCount, 0);
  return Array.from({ length: variant.roundCount }, (_, index) => first + index);
}

function freshSeed(): number {
  return randomInt(2 ** 31);
}

function numberIn(variable: string): number | undefined {
  const text = process.env[variable];
  if (text === undefined) return undefined;
  if (!/^\d+$/.test(text)) throw new Error(`${variable} is "${text}"; set it to a whole number`);
  return Number(text);
}

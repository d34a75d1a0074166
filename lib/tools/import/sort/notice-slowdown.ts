/**
 * Notices that an import has slowed down and that `--sort` would help. It compares stretches of the input by how
 * long the node took to accept them. The time spent waiting for a slow pipe does not count.
 */
import { KIB, MIB } from '../../../base/limits.ts';
import type { Clock } from '../../../env/time/clock.ts';

const STRETCH_BYTES = 16 * MIB;
/** A stretch is slow if each of its bytes takes this many times as long as in the fastest one. */
const SLOWDOWN_FACTOR = 2;
/** An import that has taken less time is not worth a remark. */
const ELAPSED_MS_MIN = 10_000;
/** In random order, half of the sampled keys are smaller than the one before. In key order, none is. */
const DESCENT_SHARE_MIN = 0.25;
const SAMPLE_BYTES = 4 * KIB;
const KEY_FIELD = /"(?:key|del)"\s*:\s*"([^"]*)"/;

/** Yields the chunks of JSON lines unchanged, and calls `onSlowdown` at most once. */
export async function* noticeSlowdown(
  chunks: AsyncIterable<Uint8Array>,
  clock: Clock,
  onSlowdown: () => void,
): AsyncGenerator<Uint8Array, void> {
  let stretch = { bytes: 0, ms: 0, samples: 0, descents: 0 };
  let elapsedMs = 0;
  let fastestMsPerByte = Infinity;
  let lastKey = '';
  let hasNoticed = false;
  for await (const chunk of chunks) {
    const startMs = clock.monotonicMs();
    yield chunk;
    if (hasNoticed) continue;
    stretch.ms += clock.monotonicMs() - startMs;
    stretch.bytes += chunk.length;
    const key = KEY_FIELD.exec(Buffer.from(chunk.subarray(0, SAMPLE_BYTES)).toString('latin1'))?.[1];
    if (key !== undefined) {
      stretch.samples += 1;
      if (key < lastKey) stretch.descents += 1;
      lastKey = key;
    }
    if (stretch.bytes < STRETCH_BYTES) continue;
    const msPerByte = stretch.ms / stretch.bytes;
    elapsedMs += stretch.ms;
    fastestMsPerByte = Math.min(fastestMsPerByte, msPerByte);
    hasNoticed =
      elapsedMs >= ELAPSED_MS_MIN &&
      msPerByte >= SLOWDOWN_FACTOR * fastestMsPerByte &&
      stretch.descents > DESCENT_SHARE_MIN * stretch.samples;
    if (hasNoticed) onSlowdown();
    stretch = { bytes: 0, ms: 0, samples: 0, descents: 0 };
  }
}

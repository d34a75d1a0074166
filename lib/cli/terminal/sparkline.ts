/** Draws a series of numbers as one line of block characters, oldest first. */

const BLOCKS = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'] as const;
const GAP = '·';

/**
 * Draws one block character per sample, and a gap for null. The scale runs from 0 to the largest sample or to
 * `ceiling`, whichever is higher. `ceiling` makes a series of small numbers look small.
 */
export function sparkline(samples: readonly (number | null)[], ceiling: number): string {
  const top = Math.max(ceiling, ...samples.map((sample) => sample ?? 0));
  return samples
    .map((sample) =>
      sample === null
        ? GAP
        : BLOCKS[Math.min(BLOCKS.length - 1, Math.round((sample / top) * (BLOCKS.length - 1)))],
    )
    .join('');
}

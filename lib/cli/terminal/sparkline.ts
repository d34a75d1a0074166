/** Draws a series of numbers as one line of block characters, oldest first. */

const BLOCKS = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'] as const;
const GAP = '·';

/**
 * Draws one block character per sample. The tallest block stands for the largest sample or for `ceiling`,
 * whichever is greater, so that small numbers look small. A null sample is drawn as a gap.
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

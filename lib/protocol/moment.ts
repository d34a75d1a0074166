/** A moment in a cluster's past, to which a restore or an undo goes back. */
import type { Position } from './position.ts';

/**
 * A time stands for the end of the longest beginning of the log in which no frame is later than that time. So
 * it names exactly one position, even if a clock was set back.
 */
export type Moment =
  | { readonly kind: 'time'; readonly wallMs: number }
  | { readonly kind: 'position'; readonly position: Position };

/**
 * How retention holds an archive within `archiveMaxBytes`. It acts before the bound is reached, because
 * uploads go on meanwhile, and because a new snapshot needs room before an old one can go.
 */
export interface SizeBound {
  /** The history that is offered shrinks to this size. The rest of the bound is room for the grace. */
  readonly offeredBytes: number;
  /** Above this size, obsolete objects go before their grace has ended. */
  readonly urgentBytes: number;
  /** Only whole snapshots with their log can go, so this much log calls for a new snapshot. */
  readonly logBytesPerSnapshot: number;
  /** This much growth calls for a pass. */
  readonly growthBytesPerPass: number;
}

export function sizeBound(sizeBytesMax = Infinity): SizeBound {
  return {
    offeredBytes: sizeBytesMax * (3 / 4),
    urgentBytes: sizeBytesMax * (7 / 8),
    logBytesPerSnapshot: sizeBytesMax / 4,
    growthBytesPerPass: sizeBytesMax / 16,
  };
}

import type { Compress } from './format/compression.ts';
import type { ObjectStore } from './object-store.ts';

export interface ArchiveOptions {
  readonly store: ObjectStore;
  /** How often the primary uploads new log. */
  readonly intervalMs: number;
  /** How far back every moment stays restorable. */
  readonly retentionMs: number;
  /** Above this size the oldest history goes before its time. The latest snapshot and its log always stay. */
  readonly sizeBytesMax: number | undefined;
  /** The default is `compressAtOnce`. */
  readonly compress?: Compress;
}

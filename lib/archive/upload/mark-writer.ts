/**
 * Writes marks, which say that the archive is complete up to a time. Without one, the time since the last write
 * can't be restored. The pause between marks grows while the cluster stays idle.
 */
import { markName } from '../format/object-names.ts';
import type { ArchiveTerm } from './archive-term.ts';

/** An idle primary writes a mark at least this often, unless its interval is longer. */
export const MARK_PAUSE_MS_MAX = 10 * 60_000;

export class MarkWriter {
  readonly #term: ArchiveTerm;
  /** The LSN of the latest mark, and the times of the first and the latest mark with that LSN. */
  #marked: { readonly lsn: number; readonly firstMs: number; readonly lastMs: number } | undefined;

  constructor(term: ArchiveTerm) {
    this.#term = term;
  }

  /** Writes a mark if one is due. Returns true if it has written one. */
  async writeIfDue(): Promise<boolean> {
    const { source, progress } = this.#term;
    const marked = this.#marked;
    if (marked?.lsn === source.wal.end.lsn && marked.lastMs >= (progress.run?.base?.wallMs ?? 0)) {
      const pauseMs = Math.min(marked.lastMs - marked.firstMs, MARK_PAUSE_MS_MAX);
      if (source.nowMs() - marked.lastMs < pauseMs) return false;
    }
    return await this.write();
  }

  /** Writes a mark if the archive has every write. Returns true if it has written one. */
  async write(): Promise<boolean> {
    const { source, epoch, progress } = this.#term;
    const { wal, clusterId } = source;
    const { lsn } = wal.end;
    const isEpochOpen = wal.history.current?.id === epoch.id && wal.ended === undefined;
    const isComplete = progress.run?.base !== undefined && progress.run.uploadedLsn === lsn;
    if (!isEpochOpen || !isComplete || !source.isQuiet()) return false;
    // The next frame may still get the current millisecond.
    const wallMs = source.nowMs() - 1;
    await this.#term.put({ name: markName(clusterId, { epoch, lsn, wallMs }), body: Buffer.alloc(0) });
    this.#marked = {
      lsn,
      firstMs: this.#marked?.lsn === lsn ? this.#marked.firstMs : wallMs,
      lastMs: wallMs,
    };
    return true;
  }
}

/**
 * Checks whether this replica's table equals the primary's.
 *
 * Each node records its table's digest after each SQLite transaction, and the primary sends its digests in
 * heartbeats. Only those of the same LSN can be compared. So all nodes end a transaction at the same LSN
 * every few seconds (see `VisibleTable.show`), and whenever writes pause.
 */
import type { DigestPoint, TableFinding } from '../../../protocol/digest-point.ts';
import type { EpochHistory } from '../../../protocol/epoch-history.ts';

const POINTS_MAX = 32;
/** The digests in one heartbeat. Fewer transactions run between two heartbeats, so replicas miss none. */
const SENT_POINTS_MAX = 4;

export class TableAgreement {
  readonly #history: () => EpochHistory;
  #own: readonly DigestPoint[] = [];
  #primaryPoints: readonly (DigestPoint & { readonly epochId: string })[] = [];
  #comparedLsn = 0;
  #finding: TableFinding | undefined;

  constructor(history: () => EpochHistory) {
    this.#history = history;
  }

  /** Undefined until both nodes have a digest for the same LSN. */
  get finding(): TableFinding | undefined {
    return this.#finding;
  }

  /**
   * Call this when the primary changes. A mismatch with the old one proves nothing, because its table may
   * have been damaged.
   */
  forgetPrimary(): void {
    this.#primaryPoints = [];
    this.#finding = undefined;
  }

  /** The digests that this node sends to its replicas. */
  get newest(): readonly DigestPoint[] {
    return this.#own.slice(-SENT_POINTS_MAX);
  }

  noteOwn(point: DigestPoint): void {
    this.#own = [...this.#own.filter(({ lsn }) => lsn !== point.lsn), point].slice(-POINTS_MAX);
    this.#compare();
  }

  /** @param epochId the epoch of the primary that sent the digests. */
  notePrimary(points: readonly DigestPoint[], epochId: string): void {
    // A new primary may continue at a lower LSN, so the filter below would mistake its digests for old ones.
    const before = this.#primaryPoints.at(-1)?.epochId === epochId ? this.#primaryPoints : [];
    const added = points.filter(({ lsn }) => lsn > (before.at(-1)?.lsn ?? 0));
    if (added.length === 0) return;
    this.#primaryPoints = [...before, ...added.map((point) => ({ ...point, epochId }))].slice(-POINTS_MAX);
    this.#compare();
  }

  #compare(): void {
    for (const { lsn, digest, epochId } of this.#primaryPoints) {
      const own = lsn <= this.#comparedLsn ? undefined : this.#own.find((point) => point.lsn === lsn);
      if (own === undefined || !this.#isShared(lsn, epochId)) continue;
      this.#comparedLsn = lsn;
      const isSound = own.digest === digest;
      if (isSound || this.#finding?.isSound !== false) this.#finding = { isSound, lsn };
    }
  }

  /**
   * Returns whether this node's history has `lsn` in that epoch. A former primary's digests may cover
   * operations that were lost in the failover, and must not be compared.
   */
  #isShared(lsn: number, epochId: string): boolean {
    const epoch = this.#history().find(epochId);
    return epoch !== undefined && lsn <= (epoch.lastLsn ?? Number.POSITIVE_INFINITY);
  }
}

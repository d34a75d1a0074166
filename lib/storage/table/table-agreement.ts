/**
 * Checks whether this replica's table equals the primary's.
 *
 * Each node records a checksum (digest) of its table after each SQLite transaction. The primary sends its
 * checksums in heartbeats. Only checksums taken at the same LSN can be compared. To get such checksums, all
 * nodes end a transaction at the same LSN. They do so every few seconds (see `VisibleTable.show`), and
 * whenever writes pause.
 */
import type { DigestPoint, TableFinding } from '../../protocol/digest-point.ts';
import type { EpochHistory } from '../../protocol/epoch-history.ts';

const POINTS_MAX = 32;
/**
 * A heartbeat carries this many of the latest table checksums. Each SQLite transaction yields one checksum,
 * and fewer than this many transactions run between two heartbeats. So replicas miss none.
 */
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

  /**
   * Whether this replica's table matches the primary's. Undefined until the first comparison, which needs a
   * digest from each node for the same LSN.
   */
  get finding(): TableFinding | undefined {
    return this.#finding;
  }

  /**
   * Discards the old primary's table checksums and the result of the comparison. Call this when the primary
   * changes. A mismatch with the old primary proves nothing, because the old primary's table may have been
   * damaged.
   */
  forgetPrimary(): void {
    this.#primaryPoints = [];
    this.#finding = undefined;
  }

  /** The latest checksums of this node's table. This node sends them to its replicas. */
  get newest(): readonly DigestPoint[] {
    return this.#own.slice(-SENT_POINTS_MAX);
  }

  noteOwn(point: DigestPoint): void {
    this.#own = [...this.#own.filter(({ lsn }) => lsn !== point.lsn), point].slice(-POINTS_MAX);
    this.#compare();
  }

  /**
   * Stores table checksums from the primary, and compares them with this node's checksums.
   * @param epochId the epoch of the primary that sent the checksums.
   */
  notePrimary(points: readonly DigestPoint[], epochId: string): void {
    // If the epoch has changed, discard the stored checksums. A new primary may continue at a lower LSN, and
    // the filter below would then mistake its checksums for old ones.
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
   * Returns whether this node's history includes the operation at `lsn` in the epoch `epochId`.
   *
   * A former primary may have written operations that were lost in the failover. At the LSNs of the lost
   * operations, this node has different operations. So the two nodes' table checksums must not be compared at
   * those LSNs.
   */
  #isShared(lsn: number, epochId: string): boolean {
    const epoch = this.#history().find(epochId);
    return epoch !== undefined && lsn <= (epoch.lastLsn ?? Number.POSITIVE_INFINITY);
  }
}

/**
 * Does this node have the table that the primary has? Both remember what their rolling digests were at the
 * ends of their last transactions, and the primary's heartbeats tell its own. Where both have ended one at
 * the same LSN they are compared; that comes about every second (see `VisibleTable.show`), and wherever
 * writes pause.
 */
import type { DigestPoint, TableFinding } from '../../protocol/digest-point.ts';
import type { EpochHistory } from '../../protocol/epoch-history.ts';

const POINTS_MAX = 32;
/** More than end in a second. */
const TOLD_POINTS_MAX = 4;

export class TableAgreement {
  readonly #history: () => EpochHistory;
  #own: readonly DigestPoint[] = [];
  #primarys: readonly (DigestPoint & { readonly epochId: string })[] = [];
  #comparedLsn = 0;
  #finding: TableFinding | undefined;

  constructor(history: () => EpochHistory) {
    this.#history = history;
  }

  /** Undefined until both were at one LSN. */
  get finding(): TableFinding | undefined {
    return this.#finding;
  }

  /** Nobody is compared with a former primary any more: maybe it was the one that was wrong. */
  forgetPrimary(): void {
    this.#primarys = [];
    this.#finding = undefined;
  }

  /** Of this node, for those who follow it. */
  get newest(): readonly DigestPoint[] {
    return this.#own.slice(-TOLD_POINTS_MAX);
  }

  noteOwn(point: DigestPoint): void {
    this.#own = [...this.#own.filter(({ lsn }) => lsn !== point.lsn), point].slice(-POINTS_MAX);
    this.#compare();
  }

  /** What the primary of an epoch said. */
  notePrimary(points: readonly DigestPoint[], epochId: string): void {
    // A new primary may begin below what the last one said.
    const before = this.#primarys.at(-1)?.epochId === epochId ? this.#primarys : [];
    const news = points.filter(({ lsn }) => lsn > (before.at(-1)?.lsn ?? 0));
    if (news.length === 0) return;
    this.#primarys = [...before, ...news.map((point) => ({ ...point, epochId }))].slice(-POINTS_MAX);
    this.#compare();
  }

  #compare(): void {
    for (const { lsn, digest, epochId } of this.#primarys) {
      const own = lsn <= this.#comparedLsn ? undefined : this.#own.find((point) => point.lsn === lsn);
      if (own === undefined || !this.#isShared(lsn, epochId)) continue;
      this.#comparedLsn = lsn;
      const isSound = own.digest === digest;
      if (isSound || this.#finding?.isSound !== false) this.#finding = { isSound, lsn };
    }
  }

  /** A former primary may have had other operations at this LSN. */
  #isShared(lsn: number, epochId: string): boolean {
    const epoch = this.#history().find(epochId);
    return epoch !== undefined && lsn <= (epoch.lastLsn ?? Number.POSITIVE_INFINITY);
  }
}

/**
 * Reads a few objects of the archive back at each audit, those first that were not read for the longest time.
 * Only a read shows that an object is damaged, or that a rule of the bucket has moved it to cold storage.
 */
import { KIB } from '../../base/limits.ts';
import type { Catalog, Snapshot } from '../catalog.ts';
import { partsOf } from '../format/manifest.ts';
import { coverLog } from '../log-cover.ts';
import type { ListedObject } from '../object-store.ts';
import type { ObjectChecker } from '../retention/object-checker.ts';

/** Downloads cost money. After an audit that has read more than this, the next ones read only the manifest. */
const BYTES_PER_AUDIT = 512 * KIB;
const OBJECTS_PER_GROUP_MAX = 4;

interface Candidate extends ListedObject {
  verify(signal: AbortSignal): Promise<void>;
}

export class ReadBack {
  readonly #checker: ObjectChecker;
  /** The number of the audit that last read an object, by the object's name. */
  #readIn = new Map<string, number>();
  #auditCount = 0;
  #creditBytes = 0;

  constructor(checker: ObjectChecker) {
    this.#checker = checker;
  }

  /** Lets the next audit read objects, however much the earlier ones have read. */
  renewCredit(): void {
    this.#creditBytes = 0;
  }

  /** Lets the next audit read only the manifest, because other work has just downloaded objects. */
  spendCredit(): void {
    this.#creditBytes = Math.min(this.#creditBytes, -BYTES_PER_AUDIT);
  }

  /**
   * Leaves its findings with the checker.
   * @throws the store's errors.
   */
  async run(catalog: Catalog, signal: AbortSignal): Promise<void> {
    const latest = catalog.snapshots.at(-1);
    if (latest === undefined) return;
    await this.#checker.verifyManifest(latest, signal);
    this.#auditCount += 1;
    this.#creditBytes = Math.min(this.#creditBytes, 0) + BYTES_PER_AUDIT;
    if (this.#creditBytes <= 0) return;

    const readIn = ({ name }: Candidate): number => this.#readIn.get(name) ?? 0;
    const groups = this.#groupsOf(catalog, latest);
    for (const group of groups) group.sort((one, other) => readIn(one) - readIn(other));
    this.#readIn = new Map(groups.flat().map((each) => [each.name, readIn(each)]));
    let creditBytes = this.#creditBytes;
    for (let index = 0; index < OBJECTS_PER_GROUP_MAX && creditBytes > 0; index += 1) {
      const round = groups.flatMap((group) => group[index] ?? []);
      for (const candidate of round) await candidate.verify(signal);
      // A round counts only as a whole. After an error, the next audit must meet the same object again.
      for (const { name, sizeBytes } of round) {
        this.#readIn.set(name, this.#auditCount);
        creditBytes -= sizeBytes;
      }
    }
    this.#creditBytes = creditBytes;
  }

  /** Returns the parts of the latest snapshot, the log after it, and what only earlier moments need. */
  #groupsOf({ snapshots, log, spans }: Catalog, latest: Snapshot): Candidate[][] {
    const checker = this.#checker;
    const parts = (snapshot: Snapshot): Candidate[] =>
      partsOf(snapshot.manifest).map((part) => ({
        ...part,
        verify: (signal) => checker.verifyPart(snapshot, part, signal),
      }));
    const logAfter = (afterLsn: number, throughLsn?: number): Candidate[] =>
      coverLog(log, afterLsn, throughLsn).map((object) => ({
        ...object,
        verify: (signal) => checker.verifyLog(object, signal),
      }));
    const earlierLog = spans.flatMap(({ fromLsn }) => logAfter(fromLsn, latest.lsn));
    return [parts(latest), logAfter(latest.lsn), [...snapshots.slice(0, -1).flatMap(parts), ...earlierLog]];
  }
}

/**
 * A bitmap of the request ids that may have an idempotency record. It saves the query for a new request,
 * which is the usual case.
 *
 * The bitmap is built from the index as well as from the records, so a flipped id in one of them hides no retry.
 */
import type { Database, Statement } from 'better-sqlite3';
import { REQUEST_ID_BYTES } from '../../../protocol/operation-codec.ts';
import { RequestIdBitmap } from '../../table/write/request-id-bitmap.ts';

const BITS = 2 ** 24;
/** A query for this many ids takes only a few milliseconds. */
const ROWS_PER_READ = 8_192;
/**
 * The bitmap is rebuilt after this many new ids. A bit stays set when its record is deleted, so the bitmap
 * would otherwise end up ruling out no id.
 */
const NEW_IDS_MAX = BITS / 8;
const BEFORE_ALL_IDS = Buffer.alloc(0);

export class IdempotencyFilter {
  readonly #select: Statement<[number], readonly [lastLsn: number | null, ids: string | null]>;
  readonly #selectIndexed: Statement<[Buffer], readonly [lastId: Buffer | null, ids: string | null]>;
  readonly #bitmap = new RequestIdBitmap(BITS / 8);
  #throughLsn = 0;
  /** Undefined once the bitmap has the whole index. */
  #throughId: Buffer | undefined = BEFORE_ALL_IDS;
  /** The ids added since the bitmap was built. Undefined while it is being built. */
  #newCount: number | undefined;
  #isWhole = false;

  constructor(database: Database) {
    const next = `SELECT lsn, request_id FROM answers WHERE lsn > ? ORDER BY lsn LIMIT ${ROWS_PER_READ}`;
    this.#select = database
      .prepare<[number], [number | null, string | null]>(
        `SELECT max(lsn), group_concat(hex(request_id), '') FROM (${next})`,
      )
      .raw();
    const indexed = `SELECT request_id FROM answers WHERE request_id > ? ORDER BY request_id LIMIT ${ROWS_PER_READ}`;
    this.#selectIndexed = database
      .prepare<[Buffer], [Buffer | null, string | null]>(
        `SELECT max(request_id), group_concat(hex(request_id), '') FROM (${indexed})`,
      )
      .raw();
  }

  /**
   * Call this after each transaction. The filter then rules out no id until `catchUp` has loaded the new
   * ones.
   */
  noteApplied(): void {
    this.#isWhole = false;
  }

  /** Loads the next `ROWS_PER_READ` ids. */
  catchUp(): void {
    if (this.#isWhole) return;
    if ((this.#newCount ?? 0) > NEW_IDS_MAX) {
      this.#bitmap.clear();
      [this.#throughLsn, this.#throughId, this.#newCount] = [0, BEFORE_ALL_IDS, undefined];
    }
    if (this.#throughId !== undefined) {
      const [lastId, hex] = this.#selectIndexed.get(this.#throughId)!;
      this.#throughId = this.#add(hex) < ROWS_PER_READ ? undefined : lastId!;
      if (this.#throughId !== undefined) return;
    }
    const [lastLsn, hex] = this.#select.get(this.#throughLsn)!;
    const count = this.#add(hex);
    this.#throughLsn = lastLsn ?? this.#throughLsn;
    this.#isWhole = count < ROWS_PER_READ;
    if (this.#isWhole || this.#newCount !== undefined) this.#newCount = (this.#newCount ?? 0) + count;
  }

  /** Returns false if the id certainly has no record. */
  mayHave(requestId: Buffer): boolean {
    return !this.#isWhole || this.#bitmap.mayHave(requestId);
  }

  /** Returns the number of ids. */
  #add(hex: string | null): number {
    const ids = Buffer.from(hex ?? '', 'hex');
    for (let at = 0; at < ids.length; at += REQUEST_ID_BYTES) this.#bitmap.add(ids, at);
    return ids.length / REQUEST_ID_BYTES;
  }
}

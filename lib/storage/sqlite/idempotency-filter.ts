/**
 * A bitmap of the request ids that may have an idempotency record. If an id's bit is 0, the id has no record,
 * and no query is needed. That is the usual case, since nearly every request is new.
 */
import type { Database, Statement } from 'better-sqlite3';
import { REQUEST_ID_BYTES } from '../../protocol/operation-codec.ts';
import { RequestIdBitmap } from '../table/request-id-bitmap.ts';

const BITS = 2 ** 24;
/** The filter loads at most this many request ids in one query, which then takes only a few milliseconds. */
const ROWS_PER_READ = 8_192;
/**
 * The bitmap of known request ids is rebuilt after this many new ids. An id's bit stays set when its
 * idempotency record is deleted. Without rebuilds, nearly all bits would end up set, and the bitmap would
 * rule out no id.
 */
const NEW_IDS_MAX = BITS / 8;

export class IdempotencyFilter {
  readonly #select: Statement<[number], readonly [lastLsn: number | null, ids: string | null]>;
  readonly #bitmap = new RequestIdBitmap(BITS / 8);
  #throughLsn = 0;
  /** The number of request ids added to the bitmap since it was built. Undefined while it is being built. */
  #newCount: number | undefined;
  #isWhole = false;

  constructor(database: Database) {
    const next = `SELECT lsn, request_id FROM answers WHERE lsn > ? ORDER BY lsn LIMIT ${ROWS_PER_READ}`;
    this.#select = database
      .prepare<[number], [number | null, string | null]>(
        `SELECT max(lsn), group_concat(hex(request_id), '') FROM (${next})`,
      )
      .raw();
  }

  /**
   * Call this after each SQLite transaction. The transaction may have added request ids, so the filter rules
   * out no id until `catchUp` has loaded them.
   */
  noteApplied(): void {
    this.#isWhole = false;
  }

  /**
   * Reads up to a few thousand new request ids from the table of idempotency records, and adds them to the
   * filter.
   */
  catchUp(): void {
    if (this.#isWhole) return;
    if ((this.#newCount ?? 0) > NEW_IDS_MAX) {
      this.#bitmap.clear();
      [this.#throughLsn, this.#newCount] = [0, undefined];
    }
    const [lastLsn, hex] = this.#select.get(this.#throughLsn)!;
    const ids = Buffer.from(hex ?? '', 'hex');
    for (let at = 0; at < ids.length; at += REQUEST_ID_BYTES) this.#bitmap.add(ids, at);
    const count = ids.length / REQUEST_ID_BYTES;
    this.#throughLsn = lastLsn ?? this.#throughLsn;
    this.#isWhole = count < ROWS_PER_READ;
    if (this.#isWhole || this.#newCount !== undefined) this.#newCount = (this.#newCount ?? 0) + count;
  }

  /**
   * Returns false if the request id certainly has no idempotency record, and true if it may have one. The
   * result is always true until the filter has loaded all stored ids.
   */
  mayHave(requestId: Buffer): boolean {
    return !this.#isWhole || this.#bitmap.mayHave(requestId);
  }
}

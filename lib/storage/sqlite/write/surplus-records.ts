/**
 * Chooses the idempotency records that go when the table has too many, so that a busy caller's go before those of others.
 *
 * A *series* is the ids that differ only in the number at their end, as those of one client or gateway do
 * (http/request/request-ids). Records go in this order:
 * 1. The oldest of the largest series, except for those in the table's newest half: a busy caller retries too.
 * 2. The oldest of all.
 *
 * Both steps delete in the order of the rows. Emptying one series at a time would rewrite a page for each record.
 */
import type { Database, Statement } from 'better-sqlite3';

interface Sweep {
  /** The busy series, as a JSON array of hex strings. */
  readonly series: string;
  afterLsn: number;
  readonly throughLsn: number;
  /** After this many removals, the series are measured again. */
  leftCount: number;
}

const SERIES_BYTES = 10;
/** The newest records that always stay, as a share of the limit. */
const RECENT_SHARE = 1 / 2;
/** The smallest series are not busy as long as they take at most this share of the limit together. */
const QUIET_SHARE = 1 / 4;
const SWEEP_SHARE = 1 / 8;
/** A sample of ids measures the series. Of a million records, it finds every series of more than 122. */
const SAMPLE_COUNT = 16_384;

const SAMPLED_SERIES = `
  WITH RECURSIVE sample(id) AS (
    SELECT x'' UNION ALL
    SELECT (SELECT request_id FROM answers WHERE request_id > id ORDER BY request_id LIMIT 1 OFFSET :stride - 1)
    FROM sample WHERE id IS NOT NULL LIMIT ${SAMPLE_COUNT + 1})
  SELECT hex(substr(id, 1, ${SERIES_BYTES})) AS series, count(*) * :stride AS size FROM sample WHERE length(id) > 0
  GROUP BY series HAVING count(*) > 1 ORDER BY size`;
const IN_SWEEP = `lsn > :afterLsn AND lsn <= :throughLsn
  AND substr(request_id, 1, ${SERIES_BYTES}) IN (SELECT unhex(value) FROM json_each(:series))`;

export class SurplusRecords {
  readonly #countMax: number;
  readonly #sampledSeries: Statement<{ stride: bigint }, { series: string; size: number }>;
  readonly #lsnFromEnd: Statement<[number], number>;
  readonly #endOfBusy: Statement<Sweep & { count: number }, number>;
  readonly #removeBusy: Statement<Sweep>;
  readonly #removeOldest: Statement<[number]>;
  #sweep: Sweep | undefined;

  constructor(database: Database, countMax: number) {
    this.#countMax = countMax;
    this.#sampledSeries = database.prepare(SAMPLED_SERIES);
    this.#lsnFromEnd = database
      .prepare<[number], number>('SELECT lsn FROM answers ORDER BY lsn DESC LIMIT 1 OFFSET ?')
      .pluck();
    this.#endOfBusy = database
      .prepare<Sweep & { count: number }, number>(
        `SELECT lsn FROM answers WHERE ${IN_SWEEP} ORDER BY lsn LIMIT 1 OFFSET :count - 1`,
      )
      .pluck();
    this.#removeBusy = database.prepare(`DELETE FROM answers WHERE ${IN_SWEEP}`);
    this.#removeOldest = database.prepare(
      'DELETE FROM answers WHERE lsn IN (SELECT lsn FROM answers ORDER BY lsn LIMIT ?)',
    );
  }

  /** Removes `count` of the table's `storedCount` records, and returns how many it has found. */
  remove(count: number, storedCount: number): number {
    let removedCount = 0;
    for (let doneCount = 0; doneCount < count;) {
      const sweep = (this.#sweep ??= this.#planSweep(storedCount - doneCount));
      const stepCount = Math.min(count - doneCount, sweep.leftCount);
      const busyCount = this.#advance(sweep, stepCount);
      removedCount += busyCount + this.#removeOldest.run(stepCount - busyCount).changes;
      doneCount += stepCount;
      sweep.leftCount -= stepCount;
      if (sweep.leftCount === 0) this.#sweep = undefined;
    }
    return removedCount;
  }

  #planSweep(storedCount: number): Sweep {
    const busy: string[] = [];
    let smallerCount = 0;
    for (const { series, size } of this.#sampledSeries.all({
      stride: BigInt(Math.ceil(storedCount / SAMPLE_COUNT)),
    })) {
      smallerCount += size;
      if (smallerCount > QUIET_SHARE * this.#countMax) busy.push(series);
    }
    const throughLsn =
      busy.length === 0 ? 0 : (this.#lsnFromEnd.get(Math.ceil(RECENT_SHARE * this.#countMax)) ?? 0);
    return {
      series: JSON.stringify(busy),
      afterLsn: 0,
      throughLsn,
      leftCount: Math.ceil(SWEEP_SHARE * storedCount),
    };
  }

  /** Removes up to `count` records of the busy series, and returns their number. */
  #advance(sweep: Sweep, count: number): number {
    const throughLsn = this.#endOfBusy.get({ ...sweep, count }) ?? sweep.throughLsn;
    const { changes } = this.#removeBusy.run({ ...sweep, throughLsn });
    sweep.afterLsn = throughLsn;
    return changes;
  }
}

/** Turns the short rounds of rows into mocha tests. */
import { expect } from 'chai';

import { missingOf, requires } from '../../../support/requires.ts';
import { JOBS_DEFAULT, type RowReport, SHORT_ROWS_AT_ONCE, runInTurn, runRow } from './row-run.ts';
import type { Row } from './row.ts';

/** About ten times what a row takes on two cores. */
const ROW_TIMEOUT_MS = 900_000;
/** Enough to judge by. Some rounds last a second, on a machine that has other things to do. */
const ACKNOWLEDGED_PER_ROUND_MIN = 100;
/** The tests always make the same choices of faults and inputs. `npm run torture` draws a new seed. */
const SEED = 1;

/** Whoever picks some tests gets those rows and no others, one after the other. */
const IS_PICKED = process.argv.some((argument) => /^(-f|-g|--fgrep|--grep)\b/.test(argument));

/** Adds a test for each row that has short rounds. */
export function testShortRounds(allRows: readonly Row[]): void {
  const shortRows = allRows.filter(({ rounds }) => rounds.short > 0);
  const run = (row: Row): Promise<RowReport> =>
    runRow(row, { rounds: row.rounds.short, jobs: JOBS_DEFAULT, seed: SEED });
  const reports = new Map<Row, Promise<RowReport>>();
  before(() => {
    if (IS_PICKED) return;
    const rows = shortRows.filter(({ requirements }) => missingOf(requirements).length === 0);
    for (const [index, report] of runInTurn(rows, SHORT_ROWS_AT_ONCE, run).entries()) {
      reports.set(rows[index]!, report);
    }
  });

  for (const row of shortRows) {
    it(`${row.name}: ${row.rounds.short} × ${row.summary}: nothing is lost, nothing appears`, async function () {
      this.timeout(ROW_TIMEOUT_MS);
      requires(this, ...row.requirements);
      const report = await (reports.get(row) ?? run(row));
      if (report.keptDirectories.length > 0) {
        process.stderr.write(
          `${row.name}, seed ${SEED}: logs and data are kept in ${report.keptDirectories.join(', ')}\n`,
        );
      }
      if ('failures' in report) {
        throw new AggregateError(report.failures, report.failures.map(({ message }) => message).join('; '));
      }
      const { findings, rounds, acknowledged } = report.result;
      expect(findings, `seed ${SEED}`).to.deep.equal([]);
      expect(rounds).to.equal(row.rounds.short);
      expect(acknowledged).to.be.at.least(row.rounds.short * ACKNOWLEDGED_PER_ROUND_MIN);
    });
  }
}

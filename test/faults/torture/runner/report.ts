/** What a run shows: a bar for each row on a terminal, a line per round elsewhere, a table at the end. */
import { MultiBar, Presets } from 'cli-progress';
import Table from 'cli-table3';

import type { RowReport } from './row-run.ts';
import { type RoundProgress, lostOf, phantomOf } from './row.ts';

const FINDINGS_SHOWN = 20;

export class ProgressReport {
  readonly #output: NodeJS.WriteStream;
  readonly #bars: MultiBar;

  constructor(output: NodeJS.WriteStream) {
    const format =
      '{name} {bar} {value}/{total}  acknowledged {acknowledged}, refused {refused}, ' +
      'unknown {unknown}  {eta_formatted} left';
    this.#output = output;
    this.#bars = new MultiBar({ format, stream: output, hideCursor: true }, Presets.shades_classic);
  }

  /** @returns to be told after each round. */
  begin(name: string, rounds: number): (progress: RoundProgress) => void {
    if (this.#output.isTTY) {
      const bar = this.#bars.create(rounds, 0, {
        name: name.padEnd(18),
        acknowledged: 0,
        refused: 0,
        unknown: 0,
      });
      return ({ round, ...counts }) => bar.update(round, counts);
    }
    return ({ round, acknowledged, refused, unknown }) =>
      void this.#output.write(
        `${name} ${round}/${rounds}: acknowledged ${acknowledged}, refused ${refused}, unknown ${unknown}\n`,
      );
  }

  /** A log gets a line when a row ends, so that its reader learns of a failure at once. */
  ended(report: RowReport): void {
    if (this.#output.isTTY) return;
    const verdict = isClean(report) ? 'ok' : `FAILED\n${renderDetails([report])}`;
    this.#output.write(`${report.name} ended after ${Math.round(report.elapsedMs / 1000)} s: ${verdict}\n`);
  }

  end(): void {
    this.#bars.stop();
  }
}

export function isClean(report: RowReport): boolean {
  return 'result' in report && report.result.findings.length === 0 && report.result.acknowledged > 0;
}

export function renderTable(reports: readonly RowReport[]): string {
  const table = new Table({
    head: ['row', 'rounds', 'acknowledged', 'refused', 'unknown', 'lost', 'phantom', 'time', 'result'],
    style: { head: [], border: [] },
    colAligns: ['left', 'right', 'right', 'right', 'right', 'right', 'right', 'right', 'left'],
  });
  for (const report of reports) table.push(cellsOf(report));
  return table.toString();
}

/** What was found, and what the rows have to say beside their figures. */
export function renderDetails(reports: readonly RowReport[]): string {
  const lines = reports.flatMap((report) => {
    const kept = report.keptDirectories.map(
      (directory) => `${report.name}: logs and data are kept in ${directory}`,
    );
    if ('failures' in report) {
      return [...report.failures.map(({ message }) => `${report.name}: ${message}`), ...kept];
    }
    const { findings, notes } = report.result;
    const shown = findings
      .slice(0, FINDINGS_SHOWN)
      .map(({ kind, key, detail }) => `${report.name}: ${kind} ${key}: ${detail}`);
    const more =
      findings.length > FINDINGS_SHOWN
        ? [`${report.name}: and ${findings.length - FINDINGS_SHOWN} more`]
        : [];
    return [...notes.map((note) => `${report.name}: ${note}`), ...shown, ...more, ...kept];
  });
  return lines.join('\n');
}

function cellsOf(report: RowReport): string[] {
  const elapsed = `${Math.round(report.elapsedMs / 1000)} s`;
  if ('failures' in report) return [report.name, '', '', '', '', '', '', elapsed, 'could not tell'];
  const { rounds, acknowledged, refused, unknown, findings } = report.result;
  const counts = [rounds, acknowledged, refused, unknown, lostOf(findings), phantomOf(findings)].map(String);
  return [report.name, ...counts, elapsed, isClean(report) ? 'ok' : 'FAILED'];
}

/**
 * Writes results into the table in test/faults/torture/README.md, and their sums into docs/reference/reliability.md.
 * The table shows one commit. Runs of that commit add up, so a long run can be made in parts, and a run that
 * passes never hides one that failed.
 */
import type { RowReport } from './row-run.ts';
import { type Row, lostOf, phantomOf } from './row.ts';

const TABLE = /^\| campaign, at (?<commit>[^|]+) \|.*\n(?:\|.*\n)*/m;
const SUMMARY = /^At commit .*, \d+ of the \d+ campaigns ran .*$/m;

type ListedRow = Pick<Row, 'name'>;

/** The columns: rounds, acknowledged writes, lost writes, and other failures. */
type Figures = readonly number[];
const NO_FIGURES: Figures = [0, 0, 0, 0];

export interface RecordedRun {
  /** The commit that was tested. */
  readonly commit: string;
  /** All rows. Each gets a line, so that the table also shows what has not run. */
  readonly rows: readonly ListedRow[];
  readonly reports: readonly RowReport[];
}

/** Returns the document with the run in its table. A document without the table gets one at its end. */
export function withFigures(document: string, { commit, rows, reports }: RecordedRun): string {
  const oldTable = TABLE.exec(document);
  const oldLines = oldTable?.groups!['commit'] === commit ? oldTable[0].split('\n') : [];
  const lines = rows.map((row) => {
    const before = parseLine(oldLines.find((line) => line.startsWith(`| \`${row.name}\` |`)));
    const added = figuresOf(reports.find(({ name }) => name === row.name));
    const sums = before.map((figure, column) => figure + added[column]!);
    return renderLine(row, sums);
  });
  const table = [
    `| campaign, at ${commit} | rounds | acknowledged writes | lost | other failures |`,
    '|---|--:|--:|--:|--:|',
    ...lines,
    '',
  ].join('\n');
  return oldTable === null ? `${document}\n${table}` : document.replace(TABLE, table);
}

/** Returns the page with its sentence of sums renewed from the table in `document`. */
export function withSummary(page: string, document: string): string {
  if (!SUMMARY.test(page)) throw new Error(`The page has no sentence that matches ${SUMMARY}`);
  const table = TABLE.exec(document)!;
  const lines = table[0].trimEnd().split('\n').slice(2).map(parseLine);
  const [rounds, , lost, failures] = NO_FIGURES.map((_, column) =>
    lines.reduce((sum, figures) => sum + figures[column]!, 0).toLocaleString('en'),
  );
  const ranCount = lines.filter(([ownRounds]) => ownRounds! > 0).length;
  return page.replace(
    SUMMARY,
    `At commit ${table.groups!['commit']}, ${ranCount} of the ${lines.length} campaigns ran ${rounds} rounds in all, ` +
      `with ${lost} lost writes and ${failures} other failures.`,
  );
}

function figuresOf(report: RowReport | undefined): Figures {
  if (report === undefined) return NO_FIGURES;
  if ('failures' in report) return [0, 0, 0, report.failures.length];
  const { rounds, acknowledged, findings } = report.result;
  return [rounds, acknowledged, lostOf(findings), phantomOf(findings)];
}

function parseLine(line: string | undefined): Figures {
  if (line === undefined) return NO_FIGURES;
  const cells = line.split('|').slice(2, -1);
  return cells.map((cell) => Number.parseInt(cell.replaceAll(',', ''), 10));
}

function renderLine(row: ListedRow, figures: Figures): string {
  return `| \`${row.name}\` | ${figures.map((figure) => figure.toLocaleString('en')).join(' | ')} |`;
}

/**
 * Renders rows for docs/benchmarks.md: one table of all findings, then each row's machine, method and
 * figures. A new report replaces the rows that it measured and keeps the others. A row's goals help
 * developers to tune the code, so they appear on the terminal only.
 */
import { CAN_PIN } from '../bench-process.ts';
import { table } from '../markdown.ts';
import type { Finding, Goal } from './row.ts';
import type { MeasuredRow } from './rows.ts';

export const ROWS_HEADING = 'More measurements';

const HEAD = ['row', 'what', 'measured'] as const;
const RUNS_WANTED = 5;
const SECONDS_WANTED = 3;
const KEYS_WANTED = 100_000;

interface RowText {
  readonly findings: readonly (readonly string[])[];
  readonly text: string;
}

/**
 * @param before the section as it stands, empty where there is none.
 * @param order of all rows that there are.
 */
export function mergeRows(
  before: string,
  measured: readonly MeasuredRow[],
  order: readonly string[],
): string {
  const rows = new Map([
    ...readRows(before),
    ...measured.map((each) => [each.name, renderRow(each)] as const),
  ]);
  const names = order.filter((name) => rows.has(name));
  return [
    ...table(
      HEAD,
      names.flatMap((name) => rows.get(name)!.findings),
    ),
    ...names.flatMap((name) => ['', `### ${name}`, '', rows.get(name)!.text]),
  ].join('\n');
}

/** Returns a table that compares each finding with its goals. */
export function renderGoals(measured: readonly MeasuredRow[]): string {
  const rows = measured.flatMap(({ name, report }) =>
    report.findings.map((finding) => [
      name,
      finding.what,
      finding.measured,
      textOf(finding.atLeast),
      textOf(finding.aim),
      verdictOf(finding),
    ]),
  );
  return table([...HEAD, 'at least', 'aim', 'reached'], rows).join('\n');
}

/** The rows of a section that `mergeRows` has written. */
function readRows(section: string): ReadonlyMap<string, RowText> {
  const [head = '', ...parts] = section.split(/^### /m);
  const findings = head
    .split('\n')
    .filter((line) => line.startsWith('| '))
    .slice(2)
    .map(cellsOf);
  return new Map(
    parts.map((part) => {
      const name = part.slice(0, part.indexOf('\n'));
      return [
        name,
        { findings: findings.filter(([row]) => row === name), text: part.slice(name.length).trim() },
      ];
    }),
  );
}

function cellsOf(line: string): readonly string[] {
  return line
    .slice(1, line.lastIndexOf('|'))
    .split('|')
    .map((cell) => cell.trim());
}

function renderRow({ name, report, options, machine, loadAverageAtEnd }: MeasuredRow): RowText {
  const { runs, seconds, keys, valueBytes } = options;
  const rounds =
    report.isSingleRun === true
      ? 'One run'
      : `Medians of ${runs} interleaved rounds of ${seconds} s per load, after one to warm up; ` +
        'in brackets the lowest and the highest';
  const conditions = report.conditions ?? {
    text: `${rounds}. Values of ${valueBytes} bytes`,
    isShort: runs < RUNS_WANTED || seconds < SECONDS_WANTED,
  };
  const text = [
    `Machine: ${machine.description}, ${loadAverageAtEnd.toFixed(1)} at the end. Commit: ${machine.commit}.`,
    `${conditions.text}${CAN_PIN ? '' : '; nothing was pinned to a core (no taskset, or one core)'}.`,
    ...(conditions.isShort || keys < KEYS_WANTED
      ? ['', '**This was a short run, to show the form; its figures say little.**', '']
      : []),
    report.text,
  ].join('\n');
  return {
    findings: report.findings.map(({ what, measured }) => [name, what, measured]),
    text,
  };
}

function textOf(goal: Goal | null): string {
  return goal?.text ?? 'no bound';
}

function verdictOf({ atLeast, aim }: Finding): string {
  if (atLeast === null) return aim?.isReached === true ? 'aim' : '';
  if (!atLeast.isReached) return 'no';
  return aim?.isReached === true ? 'aim' : 'at least';
}

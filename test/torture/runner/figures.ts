/**
 * Writes results into a table in docs/reliability.md. A row's result replaces its line, or is added to it if
 * both are of the same commit, so that a long run can be made in parts.
 */
import type { RowReport } from './row-run.ts';
import { lostOf, phantomOf } from './row.ts';

const HEAD = '| row | commit | rounds |';
const EMPTY_SECTION = `## Latest results

${HEAD} acknowledged | refused | unknown | lost | phantom | time |
|---|---|--:|--:|--:|--:|--:|--:|--:|
`;

/**
 * Returns the document with the reports in its table. A document without the table gets one at its end.
 * @param commit the commit that was tested.
 */
export function withFigures(document: string, reports: readonly RowReport[], commit: string): string {
  const lines = (
    document.includes(`\n${HEAD}`) ? document : `${document.trimEnd()}\n\n${EMPTY_SECTION}`
  ).split('\n');
  const head = lines.findIndex((line) => line.startsWith(HEAD));
  for (const report of reports) {
    if ('failures' in report) continue;
    const { rounds, acknowledged, refused, unknown, findings } = report.result;
    const name = `\`${report.name}\``;
    const end = lines.findIndex((line, index) => index > head && !line.startsWith('|'));
    const old = lines.findIndex(
      (line, index) => index > head && index < end && line.startsWith(`| ${name} |`),
    );
    const before = figuresOf(lines[old], commit);
    const figures = [
      rounds,
      acknowledged,
      refused,
      unknown,
      lostOf(findings),
      phantomOf(findings),
      Math.round(report.elapsedMs / 1000),
    ];
    const cells = [name, commit, ...figures.map((figure, index) => figure + (before?.[index] ?? 0))];
    lines.splice(old === -1 ? end : old, old === -1 ? 0 : 1, `| ${cells.join(' | ')} s |`);
  }
  return lines.join('\n');
}

/** Returns the line's figures, or undefined if the line is of another commit. */
function figuresOf(line: string | undefined, commit: string): readonly number[] | undefined {
  const cells = line?.split('|').map((cell) => cell.trim()) ?? [];
  return cells[2] === commit ? cells.slice(3, -1).map((cell) => Number.parseInt(cell, 10)) : undefined;
}

/**
 * The table of figures in RELIABILITY.md. A row that has run takes the place of its line, or adds to it where
 * that is of the same commit: long runs may be made in parts. All others stay.
 */
import type { RowReport } from './row-run.ts';
import { lostOf, phantomOf } from './row.ts';

const HEAD = '| row | commit | rounds |';

/**
 * @param commit of what ran.
 * @throws Error where there is no such table.
 */
export function withFigures(document: string, reports: readonly RowReport[], commit: string): string {
  const lines = document.split('\n');
  const head = lines.findIndex((line) => line.startsWith(HEAD));
  if (head === -1) throw new Error(`expected a table that begins with ${HEAD}`);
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

/** Undefined where the line is of another commit. */
function figuresOf(line: string | undefined, commit: string): readonly number[] | undefined {
  const cells = line?.split('|').map((cell) => cell.trim()) ?? [];
  return cells[2] === commit ? cells.slice(3, -1).map((cell) => Number.parseInt(cell, 10)) : undefined;
}

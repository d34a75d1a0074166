/**
 * Draws a table that fits the terminal's width. It drops optional columns first, and then truncates the
 * widest ones.
 */
import { newTable } from './drawing.ts';

export interface TableFit {
  readonly width: number;
  /** The titles of the columns that may be dropped, least important first. */
  readonly spare: readonly string[];
  readonly emphasize: (title: string) => string;
}

/** The smallest width of a column, including its padding. */
const COLUMN_WIDTH_MIN = 5;

export function fittedTable(
  heading: readonly string[],
  rows: readonly (readonly string[])[],
  { width, spare, emphasize }: TableFit,
): string {
  const draw = (columns: readonly number[], colWidths: number[] = []): string => {
    // Turn off the library's own colours, because they ignore NO_COLOR.
    const table = newTable({
      head: columns.map((column) => emphasize(heading[column]!)),
      colWidths,
      style: { head: [], border: [], compact: true },
    });
    table.push(...rows.map((row) => columns.map((column) => row[column])));
    return table.toString();
  };
  const whole = draw([...heading.keys()]);
  // Measure each column by the length of its top border in the drawn table. Measuring the cells' strings
  // would be wrong for characters that are two columns wide, such as emoji.
  const widths = new Map(
    whole
      .split('\n', 1)[0]!
      .match(/─+/g)!
      .map((line, column) => [column, line.length]),
  );
  const excess = (): number => [...widths.values()].reduce((sum, each) => sum + each + 1, 1) - width;
  for (const title of spare) if (excess() > 0) widths.delete(heading.indexOf(title));
  for (let left = excess(); left > 0; left -= 1) {
    const [column, widest] = [...widths].reduce((one, other) => (other[1] > one[1] ? other : one));
    widths.set(column, Math.max(COLUMN_WIDTH_MIN, widest - 1));
  }
  return draw([...widths.keys()], [...widths.values()]);
}

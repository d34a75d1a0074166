/**
 * Works out what the quotation marks mean in a table that is delimited by tabs or `|`. There are two
 * dialects:
 * - CSV quoting: the marks enclose a cell. Spreadsheets write this.
 * - Literal: the marks are ordinary characters. psql, mysql and jq write this.
 *
 * The dialect is detected from a sample of the text, starting at the first quotation mark. A literal table is
 * then converted to CSV quoting, so that one CSV parser can read both. The conversion keeps the line numbers.
 */
import { ShiplogError } from '../../base/errors.ts';
import { KIB } from '../../base/limits.ts';
import { ChoiceNeededError, type QuoteStyle, type ReadContext } from './import-choices.ts';
import type { TableFormat } from './import-format.ts';
import { CELLS_MAX, ROW_BYTES_MAX } from './import-table.ts';

/**
 * `unsure` means that the sample fits both dialects, as the cell `"dark"` does. The import then keeps the
 * marks, and tells the user.
 */
type Dialect = QuoteStyle | 'unsure';

const SAMPLE_LENGTH = 64 * KIB;
/** CSV quoting can double the length of a cell. */
const LINE_LENGTH_MAX = 2 * ROW_BYTES_MAX;
const UNQUOTED_DELIMITERS = ['\t', '|'];
const LINE_END = /\r\n|\n|\r/g;
const KEPT_NOTICE = 'kept the quotation marks around a cell (if a spreadsheet added them, use --quotes csv)';
const BOTH_CHOICES = '--quotes csv reads them as a spreadsheet does, --quotes literal keeps them';

/**
 * Yields the table with CSV quoting.
 * @throws ChoiceNeededError if both dialects fit, and a wrong guess would garble the data.
 */
export async function* withCsvQuoting(
  text: AsyncIterable<string>,
  { delimiter, isSpaced }: TableFormat,
  { choices, notices }: ReadContext,
): AsyncGenerator<string, void> {
  let dialect: Dialect | undefined = choices.quotes;
  if (!UNQUOTED_DELIMITERS.includes(delimiter)) dialect ??= 'csv';
  if (dialect === 'csv') return yield* text;

  const cellOrLineEnd = new RegExp(`${LINE_END.source}|[^${delimiter}\r\n]+`, 'g');
  let line = 1;
  const rewrite = (lines: string): string => {
    if (dialect === 'csv') return lines;
    if (!lines.includes('"')) {
      line += countLineEnds(lines);
      return lines;
    }
    const wide = lines
      .split(LINE_END)
      .findIndex((each) => each.split(delimiter, CELLS_MAX + 1).length > CELLS_MAX);
    if (wide !== -1) {
      throw new ShiplogError(
        'bad-request',
        `line ${line + wide} of the table has more than ${CELLS_MAX} cells`,
      );
    }
    return lines.replaceAll(cellOrLineEnd, (token) => {
      if (/^[\r\n]/.test(token)) line += 1;
      if (!token.includes('"')) return token;
      const cell = isSpaced ? token.trim() : token;
      if (dialect === 'unsure' && cell.startsWith('"')) {
        if (needsCsvQuoting(cell)) throw ambiguous(`in line ${line}`);
        notices.add(KEPT_NOTICE, `line ${line}`);
      }
      return `"${cell.replaceAll('"', '""')}"`;
    });
  };

  let sample = '';
  for await (const lines of wholeLines(text)) {
    if (dialect !== undefined || (sample === '' && !lines.includes('"'))) {
      yield rewrite(lines);
      continue;
    }
    sample += lines;
    if (sample.length - sample.indexOf('"') < SAMPLE_LENGTH) continue;
    dialect = detectDialect(sample, delimiter, { line, isWhole: false });
    yield rewrite(sample);
  }
  if (dialect !== undefined) return;
  dialect = detectDialect(sample, delimiter, { line, isWhole: true });
  yield rewrite(sample);
}

/** Yields the text in blocks of whole lines, and never cuts between a CR and its LF. */
async function* wholeLines(text: AsyncIterable<string>): AsyncGenerator<string, void> {
  let rest = '';
  let line = 1;
  for await (const chunk of text) {
    // Search only the chunk. Searching `rest` too would take quadratic time for a long line.
    const end = Math.max(chunk.lastIndexOf('\n'), chunk.slice(0, -1).lastIndexOf('\r')) + 1;
    if (end > 0) {
      const lines = rest + chunk.slice(0, end);
      rest = '';
      line += countLineEnds(lines);
      yield lines;
    }
    rest += chunk.slice(end);
    if (rest.length > LINE_LENGTH_MAX) {
      const message = `line ${line + countLineEnds(rest.slice(0, -1))} of the table has more than ${LINE_LENGTH_MAX} bytes`;
      throw new ShiplogError('value-too-large', message);
    }
  }
  if (rest !== '') yield rest;
}

function countLineEnds(text: string): number {
  return text.match(LINE_END)?.length ?? 0;
}

interface SampleLocation {
  /** The line of the file at which the sampled text begins. */
  readonly line: number;
  /** True if the sampled text reaches to the end of the file. */
  readonly isWhole: boolean;
}

/** Reads the sample as CSV, and looks for cells that make sense in only one dialect. */
function detectDialect(sample: string, delimiter: string, { line, isWhole }: SampleLocation): Dialect {
  const cell = new RegExp(`(?: *"([^"]*(?:""[^"]*)*)" *|[^"${delimiter}\r\n]*)([${delimiter}\r\n]|$)`, 'y');
  let isCsv = false;
  let isAfterQuotedCell = false;
  let ambiguousIndex: number | undefined;
  for (let index = 0; index < sample.length; index = cell.lastIndex) {
    const match = cell.exec(sample);
    if (match === null) {
      // The next cell is not valid CSV, but the sample may merely end inside it.
      const isCutOff = !isWhole && /^ *"[^"]*(?:""[^"]*)*$/.test(sample.slice(index));
      // If earlier cells used CSV quoting, the file is damaged CSV, which the parser will report.
      if (!isCutOff) return isCsv ? 'csv' : 'literal';
      if (!spansRows(sample.slice(index).trimEnd(), delimiter)) isCsv = true;
      else ambiguousIndex ??= index;
      break;
    }
    const [, quoted, end] = match;
    if (quoted !== undefined) {
      const needsQuotes = /["\r\n]/.test(quoted) || quoted.includes(delimiter);
      if (spansRows(quoted, delimiter)) ambiguousIndex ??= index;
      // The file uses CSV quoting if this quoted cell contains a delimiter, quote or line break. Two quoted
      // cells side by side also indicate CSV quoting, because some programs quote every cell.
      else if (needsQuotes || isAfterQuotedCell) isCsv = true;
    }
    isAfterQuotedCell = quoted !== undefined && end === delimiter;
  }
  if (isCsv) return 'csv';
  if (ambiguousIndex === undefined) return 'unsure';
  throw ambiguous(`in line ${line + sample.slice(0, ambiguousIndex).split(LINE_END).length - 1}`);
}

/**
 * Returns true if text that parses as one quoted, multi-line cell could instead be several table rows. That
 * is the case if every non-empty line after the first contains the column delimiter.
 */
function spansRows(content: string, delimiter: string): boolean {
  const furtherLines = content
    .split(LINE_END)
    .slice(1)
    .filter((line) => line !== '');
  return furtherLines.length > 0 && furtherLines.every((line) => line.includes(delimiter));
}

/**
 * Returns true if a cell starts with a quotation mark that is clearly CSV quoting. There are two signs:
 * - The cell has doubled marks inside, as in `"a ""b"" c"`.
 * - The closing mark is missing, as in `"a`, so the cell seems to continue.
 */
function needsCsvQuoting(cell: string): boolean {
  return /^"[^"]*(?:""[^"]*)*"?$/.test(cell) && !/^"[^"]*"$/.test(cell);
}

function ambiguous(place: string): ChoiceNeededError {
  const message = `the quotation marks ${place} of the table can be read in two ways: ${BOTH_CHOICES}`;
  return new ChoiceNeededError(message, { quotes: 'csv' });
}

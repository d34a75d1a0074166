/**
 * Tables that are delimited by tabs or `|` come in two dialects. Spreadsheets quote cells as in CSV. In the
 * output of psql, mysql and jq, a quotation mark is an ordinary character.
 *
 * This module detects the dialect from a sample that begins at the first quotation mark. If the marks are
 * ordinary characters, it rewrites each line with CSV quoting, which keeps the line numbers. One CSV parser
 * can then read both dialects.
 */
import { ShiplogError } from '../../base/errors.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import { ChoiceNeededError, type QuoteStyle, type ReadContext } from './import-choices.ts';
import type { TableFormat } from './import-format.ts';

/**
 * Says whether a table's quotation marks are CSV quoting or literal text. `unsure` means that either is
 * possible, because all quoted cells are as simple as `"dark"`. The import then keeps the quotation marks,
 * and tells the user so.
 */
type Dialect = QuoteStyle | 'unsure';

const SAMPLE_LENGTH = 64 * KIB;
const UNQUOTED_DELIMITERS = ['\t', '|'];
const LINE_END = /\r\n|\n|\r/g;
const KEPT_NOTICE = 'kept the quotation marks around a cell (if a spreadsheet added them, use --quotes csv)';
const BOTH_CHOICES = '--quotes csv reads them as a spreadsheet does, --quotes literal keeps them';

/**
 * Yields the text of a table, converted to CSV quoting if necessary.
 * @throws ChoiceNeededError if the quotation marks could be either CSV quoting or literal text, and a wrong
 * guess would garble the data.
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
  for await (const chunk of text) {
    rest += chunk;
    const end = Math.max(rest.lastIndexOf('\n'), rest.slice(0, -1).lastIndexOf('\r')) + 1;
    if (end > 0) yield rest.slice(0, end);
    rest = rest.slice(end);
    if (rest.length > LIMITS.importLineBytesMax) {
      const message = `a line of the table has more than ${LIMITS.importLineBytesMax} bytes`;
      throw new ShiplogError('value-too-large', message);
    }
  }
  if (rest !== '') yield rest;
}

interface SamplePlace {
  /** The line of the file at which the sampled text begins. */
  readonly line: number;
  /** True if the sampled text reaches to the end of the file. */
  readonly isWhole: boolean;
}

/**
 * Decides whether a table's quotation marks are CSV quoting or literal text. It reads the sample as CSV, and
 * looks for cells that make sense in only one of the two ways.
 */
function detectDialect(sample: string, delimiter: string, { line, isWhole }: SamplePlace): Dialect {
  const cell = new RegExp(`(?: *"([^"]*(?:""[^"]*)*)" *|[^"${delimiter}\r\n]*)([${delimiter}\r\n]|$)`, 'y');
  let isCsv = false;
  let isAfterQuotedCell = false;
  let ambiguousIndex: number | undefined;
  for (let index = 0; index < sample.length; index = cell.lastIndex) {
    const match = cell.exec(sample);
    if (match === null) {
      // A failed match need not mean invalid CSV: the sample may be cut off inside a quoted cell that spans
      // several lines.
      const isCutOff = !isWhole && /^ *"[^"]*(?:""[^"]*)*$/.test(sample.slice(index));
      // The sample is not merely cut off, so it is invalid CSV. There are two cases:
      // - Earlier cells used CSV quoting. The file is damaged CSV, which the CSV parser will report.
      // - No earlier cell did. The quotation marks are literal text.
      if (!isCutOff) return isCsv ? 'csv' : 'literal';
      if (!spansRows(sample.slice(index).trimEnd(), delimiter)) isCsv = true;
      else ambiguousIndex ??= index;
      break;
    }
    const [, quoted, end] = match;
    if (quoted !== undefined) {
      const needsQuotes = /["\r\n]/.test(quoted) || quoted.includes(delimiter);
      if (spansRows(quoted, delimiter)) ambiguousIndex ??= index;
      // The table is CSV if this cell's content needs quoting. It is also CSV if two adjacent cells are
      // quoted, because some programs quote every cell.
      else if (needsQuotes || isAfterQuotedCell) isCsv = true;
    }
    isAfterQuotedCell = quoted !== undefined && end === delimiter;
  }
  if (isCsv) return 'csv';
  if (ambiguousIndex === undefined) return 'unsure';
  throw ambiguous(`in line ${line + sample.slice(0, ambiguousIndex).split(LINE_END).length - 1}`);
}

/**
 * Returns true if a quoted cell with line breaks might really be several table rows. Its later lines look
 * like rows if each of them contains the delimiter. Empty lines are ignored.
 */
function spansRows(content: string, delimiter: string): boolean {
  const furtherLines = content
    .split(LINE_END)
    .slice(1)
    .filter((line) => line !== '');
  return furtherLines.length > 0 && furtherLines.every((line) => line.includes(delimiter));
}

/**
 * Returns true if the cell starts with a quotation mark and makes sense only as CSV. Either it has doubled
 * marks inside, as in `"a ""b"" c"`, or its closing mark is missing, as in `"a`.
 */
function needsCsvQuoting(cell: string): boolean {
  return /^"[^"]*(?:""[^"]*)*"?$/.test(cell) && !/^"[^"]*"$/.test(cell);
}

function ambiguous(place: string): ChoiceNeededError {
  const message = `the quotation marks ${place} of the table can be read in two ways: ${BOTH_CHOICES}`;
  return new ChoiceNeededError(message, { quotes: 'csv' });
}

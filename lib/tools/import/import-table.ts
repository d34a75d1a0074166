import { finished } from 'node:stream';
import { CsvError, type Options, type Parser, parse } from 'csv-parse';
import { ShiplogError } from '../../base/errors.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import type { ReadContext } from './import-choices.ts';
import { type TableFormat, columnName } from './import-format.ts';
import { type Section, checkKeptQuotes, sectionsOf } from './import-quotes.ts';
import type { KeyValue } from './key-value.ts';

/** The accepted line endings. A file may mix them if several programs have written to it. */
const LINE_ENDS = ['\r\n', '\n', '\r'];
/** The size limit of a row's cells. It leaves room, so that the node explains a key or value that is slightly too long. */
const ROW_BYTES_MAX = LIMITS.valueBytesMax + 64 * KIB;
/** A spreadsheet may pad its rows to this many columns. */
const CELLS_MAX = 16_384;
/** An error message shows at most this much of a cell. */
const SHOWN_LENGTH_MAX = 300;

/**
 * Yields the rows of a table whose header names the columns `key` and `value`. Empty rows are skipped.
 * @throws ShiplogError `bad-request` with the number of the invalid line.
 */
export async function* tableRows(
  text: AsyncIterable<string>,
  { delimiter, headerLine, isSpaced }: TableFormat,
  { choices, notices }: ReadContext,
): AsyncGenerator<readonly KeyValue[], void> {
  const syntax = {
    delimiter,
    record_delimiter: LINE_ENDS,
    skip_empty_lines: true,
    relax_column_count: true,
    max_record_size: ROW_BYTES_MAX,
    // Empty cells don't count as bytes. With this, the rest of a longer row is one cell, which does.
    ignore_last_delimiters: CELLS_MAX + 1,
  } satisfies Options;
  let columns: Columns | undefined;
  const rows: KeyValue[] = [];
  // Each section has its own parser, which counts lines from 1.
  let linesBefore = 0;
  for await (const section of sectionsOf(text, syntax, choices.quotes)) {
    // The parser calls this for each row. Reading the rows from the parser's stream instead would lose
    // valid rows, because the stream drops its buffer when a later row fails to parse.
    const takeRow = (cells: readonly string[], { lines }: { readonly lines: number }): null => {
      const line = linesBefore + lines;
      if (section.dialect === 'unsure') checkKeptQuotes(cells, line, notices);
      if (columns === undefined) columns = columnsOf(cells);
      else if (cells.some((cell) => cell.trim() !== '')) rows.push(rowOf(cells, columns, line));
      return null;
    };
    const parser = parse({
      ...syntax,
      quote: section.dialect === 'csv',
      from_line: Math.max(1, headerLine - linesBefore),
      trim: isSpaced,
      on_record: takeRow,
    });
    for await (const failure of feed(parser, section.text)) {
      yield rows.splice(0);
      if (failure) throw tableError(failure, linesBefore);
    }
    linesBefore += parser.info.lines - 1;
  }
}

type Outcome = Error | null | undefined;

/** Writes the text to the parser, and yields the outcome of each chunk and of the end. */
async function* feed(parser: Parser, text: Section['text']): AsyncGenerator<Outcome, void> {
  // Ignore the error event: the callbacks of `write` and `finished` receive the same error.
  parser.on('error', () => {});
  for await (const chunk of text) yield new Promise<Outcome>((resolve) => parser.write(chunk, resolve));
  yield new Promise<Outcome>((resolve) => finished(parser.end(), { readable: false }, resolve));
}

function tableError(error: Error, linesBefore: number): Error {
  if (!(error instanceof CsvError)) return error;
  const hint = error.code.includes('QUOTE') ? '; if quotation marks are text here, add --quotes literal' : '';
  const cause = error.message
    .slice(0, SHOWN_LENGTH_MAX)
    .replace(/(?<=at line )\d+/, (line) => String(linesBefore + Number(line)));
  return new ShiplogError('bad-request', `the table can't be read: ${cause}${hint}`, { cause: error });
}

interface Columns {
  readonly key: number;
  readonly value: number;
}

function columnsOf(header: readonly string[]): Columns {
  const names = header.map(columnName);
  const other = names.findIndex(
    (name, index) => name !== '' && ((name !== 'key' && name !== 'value') || names.indexOf(name) !== index),
  );
  // Refuse extra columns, because ignoring them would silently drop data.
  if (other !== -1) {
    throw new ShiplogError(
      'bad-request',
      `the table has the column ${JSON.stringify(header[other]!.slice(0, SHOWN_LENGTH_MAX))}, expected key and value, each once`,
    );
  }
  return { key: names.indexOf('key'), value: names.indexOf('value') };
}

/** Converts cells to a record. Extra cells are allowed only if empty, because spreadsheets pad their rows. */
function rowOf(cells: readonly string[], columns: Columns, line: number): KeyValue {
  const [key, value] = [cells[columns.key], cells[columns.value]];
  if (key === undefined || value === undefined) {
    throw new ShiplogError('bad-request', `the row that ends in line ${line} of the table has too few cells`);
  }
  const isOther = (cell: string, index: number): boolean =>
    cell !== '' && index !== columns.key && index !== columns.value;
  if (cells.some(isOther)) {
    throw new ShiplogError(
      'bad-request',
      `the row that ends in line ${line} of the table has too many cells: ` +
        'a value with a delimiter in it needs quotation marks',
    );
  }
  return { key, value };
}

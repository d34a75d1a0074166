/**
 * Decides what the quotation marks mean in a table that is delimited by tabs or `|`. In a spreadsheet's export,
 * they enclose a cell, as in CSV. In the output of psql, mysql and jq, they are ordinary characters.
 * csv-parse can't tell: even with `relax_quotes`, it strips the marks of `"dark"` and joins the rows after `"a`.
 */
import { CsvError, type Options, parse } from 'csv-parse/sync';
import { KIB } from '../../base/limits.ts';
import { ChoiceNeededError, type ImportNotices, type QuoteStyle } from './import-choices.ts';

export interface Section {
  readonly text: AsyncIterable<string>;
  /** `unsure` means that the sample fits both styles, as `"dark"` does. The marks then stay, with a notice. */
  readonly dialect: QuoteStyle | 'unsure';
}

type Syntax = Options & { readonly delimiter: string; readonly max_record_size: number };

const SAMPLE_LENGTH = 64 * KIB;
const UNQUOTED_DELIMITERS = ['\t', '|'];
const KEPT_NOTICE = 'kept the quotation marks around a cell (if a spreadsheet added them, use --quotes csv)';

/**
 * Splits a table at the line with its first quotation mark, so that the lines before it need not wait for the
 * decision. The caller has to read each section to its end.
 */
export async function* sectionsOf(
  text: AsyncIterable<string>,
  syntax: Syntax,
  chosen: QuoteStyle | undefined,
): AsyncGenerator<Section, void> {
  if (chosen !== undefined || !UNQUOTED_DELIMITERS.includes(syntax.delimiter)) {
    return yield { text, dialect: chosen ?? 'csv' };
  }
  const chunks = text[Symbol.asyncIterator]();
  let held = '';

  async function* unquotedLines(): AsyncGenerator<string, void> {
    for (let next = await chunks.next(); next.done !== true; next = await chunks.next()) {
      const chunk = next.value;
      const mark = chunk.indexOf('"');
      // A CR at the end of a chunk stays, because its LF may follow.
      const before = chunk.slice(0, mark === -1 ? undefined : mark + 1);
      const end = Math.max(before.lastIndexOf('\n'), before.slice(0, -1).lastIndexOf('\r')) + 1;
      if (end > 0) yield held + chunk.slice(0, end);
      held = end > 0 ? chunk.slice(end) : held + chunk;
      // The parser of the next section refuses a line that is too long.
      if (mark !== -1 || held.length > syntax.max_record_size) return;
    }
  }

  async function* rest(): AsyncGenerator<string, void> {
    yield held;
    yield* { [Symbol.asyncIterator]: () => chunks };
  }

  yield { text: unquotedLines(), dialect: 'literal' };
  const sampleEnd = held.indexOf('"') + SAMPLE_LENGTH;
  while (held.length <= sampleEnd) {
    const next = await chunks.next();
    if (next.done === true) break;
    held += next.value;
  }
  yield { text: rest(), dialect: dialectOf(held.length > sampleEnd ? cut(held, sampleEnd) : held, syntax) };
}

/**
 * Notes the cells of a row that begin with a quotation mark, in a section whose dialect is `unsure`.
 * @throws ChoiceNeededError if a cell looks like CSV quoting after all: `"a ""b"" c"`, or `"a` without its end.
 */
export function checkKeptQuotes(cells: readonly string[], line: number, notices: ImportNotices): void {
  for (const cell of cells) {
    if (!cell.startsWith('"')) continue;
    if (!/^"[^"]*"$/.test(cell) && /^[^"]*"?$/.test(cell.slice(1).replaceAll('""', ''))) {
      throw new ChoiceNeededError(
        `the quotation marks in line ${line} of the table can be read in two ways: ` +
          '--quotes csv reads them as a spreadsheet does, --quotes literal keeps them',
        { quotes: 'csv' },
      );
    }
    notices.add(KEPT_NOTICE, `line ${line}`);
  }
}

/** Cuts a sample after its last whole line, if it has one, and closes a quoted cell that the cut leaves open. */
function cut(text: string, end: number): string {
  const sample = text.slice(0, end).replace(/[\r\n][^\r\n]*$/, '');
  return sample.split('"').length % 2 === 0 ? `${sample}"` : sample;
}

/** Parses the sample as CSV, up to the first cell that only a spreadsheet would write. */
function dialectOf(sample: string, syntax: Syntax): Section['dialect'] {
  const { delimiter } = syntax;
  // Parsing on would train the JIT on these options, which makes the import itself a tenth slower.
  const found = new Error('found CSV quoting');
  let isAfterQuotedCell = false;
  const cast: Options['cast'] = (cell, { quoting, index }) => {
    const furtherLines = cell.split(/[\r\n]/).filter((line, at) => at > 0 && line !== '');
    // A cell whose further lines all have a delimiter could also be several rows, so it proves nothing.
    const mayBeRows = furtherLines.length > 0 && furtherLines.every((line) => line.includes(delimiter));
    const isSign = /["\r\n]/.test(cell) || cell.includes(delimiter) || (index > 0 && isAfterQuotedCell);
    if (quoting && isSign && !mayBeRows) throw found;
    isAfterQuotedCell = quoting;
    return cell;
  };
  try {
    parse(sample, { ...syntax, trim: true, cast });
    return 'unsure';
  } catch (error) {
    if (error instanceof CsvError) return 'literal';
    if (error === found) return 'csv';
    throw error;
  }
}

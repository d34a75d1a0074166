/** Tells the supported formats apart by their first bytes, because a pipe has no file name. */
import { KIB } from '../../base/limits.ts';

export type ImportFormat =
  /** The file has one JSON record per line, which `/import` accepts unchanged. */
  | { readonly kind: 'lines' }
  /**
   * The file has JSON objects like `{"key":"a","value":"1"}`, either in an array or one after another. An
   * object may span several lines.
   */
  | { readonly kind: 'documents' }
  /** The file is one JSON object whose property names are the keys. */
  | { readonly kind: 'object' }
  /** The file is CSV or a similar table with a header line. */
  | ({ readonly kind: 'table' } & TableFormat)
  /** The format is unsupported. In `hint`, the word FILE stands for the file's name. */
  | { readonly kind: 'foreign'; readonly hint: string };

export interface TableFormat {
  readonly delimiter: string;
  readonly headerLine: 1 | 2;
  /** True if the header has white space around its delimiters. Then all cells are trimmed. */
  readonly isSpaced: boolean;
}

type ForeignFormat = Extract<ImportFormat, { kind: 'foreign' }>;

/** Format detection reads at most this many bytes. */
export const HEAD_BYTES_MAX = 64 * KIB;

const LINES: ImportFormat = { kind: 'lines' };
const DOCUMENTS: ImportFormat = { kind: 'documents' };
const OBJECT: ImportFormat = { kind: 'object' };

export const OBJECT_OF_OTHERS_HINT =
  `to store other values as JSON, use: jq -c 'to_entries[] | {key, ` +
  `value: (.value | if type == "string" then . else tojson end)}' FILE | shiplog import`;
const ETCD: ForeignFormat = {
  kind: 'foreign',
  hint: 'this is an export of etcd, with keys and values in base64: add --format etcd',
};
/** An export of etcd begins with its header, unless a filter has reduced it to its entries. */
const ETCD_START = /^\{\s*"header"\s*:\s*\{\s*"cluster_id"|^\{[^[]*"kvs"\s*:\s*\[\s*\{\s*"key"/;
const CONSUL: ForeignFormat = {
  kind: 'foreign',
  hint: 'this is an export of Consul, with values in base64: add --format consul',
};
const REDIS_LINES: ForeignFormat = {
  kind: 'foreign',
  hint:
    "this is an export of redis-dump, which Shiplog can't read: " +
    'load it into a Redis, then use: shiplog import redis://HOST:PORT',
};
const BINARY: ForeignFormat = {
  kind: 'foreign',
  hint:
    'the input is not UTF-8 text. Save a spreadsheet as CSV, and UTF-16 text as UTF-8. Unpack a compressed ' +
    'file: zcat FILE | shiplog import. Restore a backup with `shiplog snapshot restore`. Load a Redis dump ' +
    'into a Redis, and import its URL',
};
const OTHER_TEXT: ForeignFormat = {
  kind: 'foreign',
  hint:
    'the input begins neither with JSON nor with the header of a table, which names the columns key and ' +
    'value; for a dotenv file, add --format dotenv',
};

/**
 * Returns the file's format, or undefined if more bytes are needed.
 * @param isWhole True if `head` is the whole file.
 */
export function recognizeFormat(head: Buffer, isWhole: boolean): ImportFormat | undefined {
  const isAll = isWhole || head.length >= HEAD_BYTES_MAX;
  // `trimStart` also removes a byte order mark.
  const text = head.toString('utf8').trimStart();
  if (text === '') return isAll ? LINES : undefined;
  // UTF-16 without a byte order mark would pass for JSON.
  if (text[1] === '\0') return BINARY;
  if (text.startsWith('[')) return DOCUMENTS;
  return text.startsWith('{') ? formatOfObjects(text, isAll) : formatOfText(text, isAll);
}

/**
 * Returns the format if the record comes from etcd, Consul or redis-dump, else undefined. A field's name alone
 * proves nothing, because a map of settings may have a key such as `flags`.
 */
export function foreignFormatOf(record: object): ForeignFormat | undefined {
  const { key, Key, flags, Flags, db } = record as Readonly<Record<string, unknown>>;
  if (typeof (key ?? Key) !== 'string') return undefined;
  if ('mod_revision' in record) return ETCD;
  if (typeof (flags ?? Flags) === 'number') return CONSUL;
  if (typeof db === 'number' && 'ttl' in record) return REDIS_LINES;
  return undefined;
}

/** Tells records from a map of keys, and JSON lines, which need no conversion, from records over several lines. */
function formatOfObjects(text: string, isAll: boolean): ImportFormat | undefined {
  if (ETCD_START.test(text)) return ETCD;
  // If the first two lines both begin with `{`, assume that the file has one JSON object per line. A
  // malformed first line is not caught here: the server reports it during the import.
  const isFirstLineWhole = /^[^\n]*\n\s*\{/.test(text);
  const end = endOfDocument(text);
  if (end === undefined) {
    if (isFirstLineWhole) return LINES;
    if (!isAll) return undefined;
    if (!/^\{\s*"(?:(?:key|value|base64|del)"\s*:|type"\s*:\s*"header")/.test(text)) return OBJECT;
    return text.includes('\n') ? DOCUMENTS : LINES;
  }
  const rest = text.slice(end);
  if (!isAll && !/[\n\S]/.test(rest)) return undefined;
  const records = text.slice(0, end).includes('\n') || /^[^\S\n]*\{/.test(rest) ? DOCUMENTS : LINES;
  const first = parsed(text.slice(0, end));
  if (first === undefined) return records;
  const foreign = foreignFormatOf(first);
  if (foreign !== undefined) return foreign;
  // A property such as `key` or `value` tells a record from a map like {"a":"1"}. A map with such a key is
  // mistaken for a record, which the node refuses if it has a property that records can't have.
  if (
    ['key', 'value', 'del'].some((name) => name in first) ||
    ('type' in first && ['header', 'footer', 'failed'].includes(String(first.type)))
  ) {
    return records;
  }
  if (rest.trim() !== '') return records;
  return isAll ? OBJECT : undefined;
}

function formatOfText(text: string, isAll: boolean): ImportFormat | undefined {
  const lines = text.split(/\r\n|\n|\r/);
  // Spreadsheets may write a `sep=` line before the header, to name the delimiter.
  const headerLine = /^sep=.$/.test(lines[0]!) ? 2 : 1;
  if (lines.length <= headerLine && !isAll) return undefined;
  const header = lines[headerLine - 1] ?? '';
  // The `delimiter_auto` of csv-parse fails on quoted cells and on non-ASCII text, and may choose / or a space.
  const delimiter = [',', ';', '\t', '|'].find((each) => {
    const names = header.split(each).map(columnName);
    return names.includes('key') && names.includes('value');
  });
  if (delimiter !== undefined) {
    return {
      kind: 'table',
      delimiter,
      headerLine,
      isSpaced: header.split(delimiter).some((cell) => cell !== cell.trim()),
    };
  }
  if (text.includes('\0')) return BINARY;
  // JSON lines may follow other output of their program. The node names that line, and `--skip` gets past it.
  if (lines.some((line) => line.startsWith('{"'))) return LINES;
  return isAll ? OTHER_TEXT : undefined;
}

export function columnName(cell: string): string {
  return cell
    .trim()
    .replace(/^"(.*)"$/, '$1')
    .trim()
    .toLowerCase();
}

/**
 * Returns the index just after the first JSON object in `text`, or undefined if that object is incomplete.
 */
function endOfDocument(text: string): number | undefined {
  let depth = 0;
  for (const { 0: token, index } of text.matchAll(/"(?:[^"\\]|\\[^])*(?:"|$)|[{}[\]]/g)) {
    if (token === '{' || token === '[') depth += 1;
    else if (token === '}' || token === ']') depth -= 1;
    if (depth === 0) return index + 1;
  }
  return undefined;
}

function parsed(text: string): { readonly type?: unknown } | undefined {
  try {
    return JSON.parse(text) as object;
  } catch {
    return undefined;
  }
}

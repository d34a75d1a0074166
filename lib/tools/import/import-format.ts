/**
 * Detects the format of an import file from its first bytes. For an unsupported format, the result suggests a
 * command that converts the file.
 */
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

const FROM_RUNNING_REDIS = 'load it into a Redis, then use: shiplog import redis://HOST:PORT';
const UTF16_HINT =
  'this is UTF-16 text: save it as UTF-8, or use: iconv -f UTF-16 -t UTF-8 FILE | shiplog import';

/** The first bytes of unsupported formats, as Latin-1, each with advice for the user. */
const SIGNATURES: readonly (readonly [signature: string, hint: string])[] = [
  ['\x1f\x8b', 'this is compressed with gzip: zcat FILE | shiplog import'],
  ['\x28\xb5\x2f\xfd', 'this is compressed with Zstandard: zstdcat FILE | shiplog import'],
  ['\xfd7zXZ\0', 'this is compressed with xz: xzcat FILE | shiplog import'],
  ['BZh91AY&SY', 'this is compressed with bzip2: bzcat FILE | shiplog import'],
  [
    'PK\x03\x04',
    'this is a ZIP archive or a spreadsheet: unpack it, ' +
      'or save the sheet as CSV with the columns key and value',
  ],
  [
    'SQLite format 3\0',
    'this is a SQLite file. If it is a backup of Shiplog, make a new cluster of it: ' +
      'shiplog snapshot restore FILE DATA-DIRECTORY',
  ],
  ['REDIS00', `this is a Redis dump, which Shiplog can't read: ${FROM_RUNNING_REDIS}`],
  ['\xff\xfe', UTF16_HINT],
  ['\xfe\xff', UTF16_HINT],
];

const VALUES_AS_TEXT = 'value: (.value | if type == "string" then . else tojson end)';
export const OBJECT_OF_OTHERS_HINT =
  `to store other values as JSON, use: jq -c 'to_entries[] | {key, ` +
  `${VALUES_AS_TEXT}}' FILE | shiplog import`;
const ETCD: ForeignFormat = {
  kind: 'foreign',
  hint: 'this is an export of etcd, with keys and values in base64: add --format etcd',
};
const CONSUL: ForeignFormat = {
  kind: 'foreign',
  hint: 'this is an export of Consul, with values in base64: add --format consul',
};
const REDIS_LINES: ForeignFormat = {
  kind: 'foreign',
  hint: `this is an export of redis-dump, which Shiplog can't read: ${FROM_RUNNING_REDIS}`,
};
const DOTENV: ImportFormat = { kind: 'foreign', hint: 'this looks like a dotenv file: add --format dotenv' };
const YAML: ImportFormat = {
  kind: 'foreign',
  hint:
    `this looks like YAML: yq -o json FILE | jq -c 'to_entries[] | {key, ` +
    `${VALUES_AS_TEXT}}' | shiplog import (Debian's yq has no "-o json": leave that out, ` +
    `and write \`yq .\`)`,
};
const TABLE_WITHOUT_HEADER: ImportFormat = {
  kind: 'foreign',
  hint: 'this looks like a table: its first line has to name the columns key and value, and no others',
};

/**
 * Returns the file's format, or undefined if more bytes are needed.
 * @param isWhole True if `head` is the whole file.
 */
export function recognizeFormat(head: Buffer, isWhole: boolean): ImportFormat | undefined {
  const isAll = isWhole || head.length >= HEAD_BYTES_MAX;
  const beginning = head.toString('latin1', 0, 16);
  for (const [signature, hint] of SIGNATURES) {
    if (beginning.startsWith(signature)) return { kind: 'foreign', hint };
    if (!isAll && signature.startsWith(beginning)) return undefined;
  }
  // In UTF-16 without a byte order mark, one of the two bytes of an ASCII character is zero.
  if (/^(?:\0[^\0]|[^\0]\0)/.test(beginning)) {
    return {
      kind: 'foreign',
      hint: UTF16_HINT.replace('-f UTF-16', beginning.startsWith('\0') ? '-f UTF-16BE' : '-f UTF-16LE'),
    };
  }
  // `trimStart` also removes a byte order mark.
  const text = head.toString('utf8').trimStart();
  if (text === '') return isAll ? LINES : undefined;
  if (text.startsWith('[')) return DOCUMENTS;
  return text.startsWith('{') ? formatOfObjects(text, isAll) : formatOfText(text, isAll);
}

/** Returns the format if the record comes from etcd, Consul or redis-dump, else undefined. */
export function foreignFormatOf(record: object): ForeignFormat | undefined {
  if ('kvs' in record || 'mod_revision' in record) return ETCD;
  if ('flags' in record || 'Flags' in record) return CONSUL;
  if ('db' in record && 'ttl' in record) return REDIS_LINES;
  return undefined;
}

function formatOfObjects(text: string, isAll: boolean): ImportFormat | undefined {
  if (/^\{\s*"(?:header|kvs)"\s*:\s*[{[]/.test(text)) return ETCD;
  // If the first two lines both begin with `{`, assume that the file has one JSON object per line. A
  // malformed first line is not caught here: the server reports it during the import.
  const isFirstLineWhole = /^[^\n]*\n\s*\{/.test(text);
  const end = endOfDocument(text);
  if (end === undefined) {
    if (isFirstLineWhole) return LINES;
    if (!isAll) return undefined;
    if (!/^\{\s*"(?:key|value|base64|del|type)"\s*:/.test(text)) return OBJECT;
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
  const line = /^(?!#|\s*$).*/m.exec(text)?.[0] ?? '';
  if (/^\s*(?:export\s+)?[A-Za-z_][\w.-]*\s*=/.test(line)) return DOTENV;
  if (/^(?:---|%YAML|- |[^\s,;"]+:(?:\s|$))/.test(line)) return YAML;
  return /[,;\t]/.test(line) ? TABLE_WITHOUT_HEADER : LINES;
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

/** Converts the supported file formats into the JSON lines that `/import` accepts. */
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { ChoiceNeededError, type ReadContext } from './import-choices.ts';
import { dotenvEntries } from './import-dotenv.ts';
import {
  type ForeignEntry,
  consulEntryOf,
  etcdEntryOf,
  etcdPieces,
  importRecordOf,
} from './import-foreign.ts';
import { type ImportFormat, OBJECT_OF_OTHERS_HINT, foreignFormatOf } from './import-format.ts';
import { jsonPieces } from './import-json.ts';
import { tableRows } from './import-table.ts';
import type { KeyValue } from './key-value.ts';

/** These formats can't be detected reliably, so they need `--format`. */
export const NAMED_FORMATS = ['consul', 'etcd', 'dotenv'] as const;
export type NamedFormat = (typeof NAMED_FORMATS)[number];

export type ImportRecordFormat =
  | Exclude<ImportFormat, { kind: 'lines' | 'foreign' }>
  | { readonly kind: NamedFormat };

const DOTENV_LENGTH_MAX = 16 * MIB;

/**
 * Yields the records in `text` as JSON lines, in order.
 * @throws ShiplogError for an unreadable record, after all earlier records have been yielded.
 */
export async function* importRecordLines(
  text: AsyncIterable<string>,
  format: ImportRecordFormat,
  context: ReadContext,
): AsyncGenerator<Uint8Array, void> {
  let count = 0;
  for await (const batch of recordsOf(text, format, context)) {
    let lines = '';
    let failure: ShiplogError | undefined;
    try {
      for (const record of batch) {
        // An empty line stands for a skipped record, so that the node's line numbers match the records.
        lines += record === undefined ? '\n' : `${JSON.stringify(record)}\n`;
        count += 1;
      }
    } catch (error) {
      const message = `record ${count + 1}: ${messageOf(error)}`;
      const code = isShiplogError(error, 'value-too-large') ? 'value-too-large' : 'bad-request';
      failure =
        error instanceof ChoiceNeededError
          ? new ChoiceNeededError(message, error.suggestion)
          : new ShiplogError(code, message, { cause: error });
    }
    if (lines !== '') yield Buffer.from(lines);
    if (failure !== undefined) throw failure;
  }
}

/** Yields batches that are parsed lazily, so an invalid record throws only after all earlier ones. */
function recordsOf(
  text: AsyncIterable<string>,
  format: ImportRecordFormat,
  context: ReadContext,
): AsyncIterable<Iterable<unknown>> {
  switch (format.kind) {
    case 'documents':
      return converted(jsonPieces(text, 'documents'), documentOf);
    case 'object':
      return converted(jsonPieces(text, 'members'), memberOf);
    case 'table':
      return tableRows(text, format, context);
    case 'consul':
      return converted(jsonPieces(text, 'documents'), foreignConverter(consulEntryOf, context));
    case 'etcd':
      return converted(etcdPieces(text), foreignConverter(etcdEntryOf, context));
    case 'dotenv':
      return dotenvFile(text);
  }
}

async function* converted<T>(
  batches: AsyncIterable<Iterable<T>>,
  convert: (each: T) => unknown,
): AsyncGenerator<Iterable<unknown>, void> {
  for await (const batch of batches) {
    yield (function* () {
      for (const each of batch) yield convert(each);
    })();
  }
}

/**
 * Parses one JSON record. Throws if the record seems to come from another store, such as etcd. All other
 * validation is left to the node.
 */
function documentOf(piece: string): unknown {
  const document: unknown = JSON.parse(piece);
  const foreign = typeof document === 'object' && document !== null ? foreignFormatOf(document) : undefined;
  if (foreign !== undefined) throw new ShiplogError('bad-request', foreign.hint);
  return document;
}

function memberOf(piece: string): KeyValue {
  const member = Object.entries(JSON.parse(`{${piece}}`) as object)[0];
  if (member === undefined) throw new ShiplogError('bad-json', 'there is a comma too many');
  const [key, value] = member as [string, unknown];
  if (typeof value !== 'string') {
    throw new ShiplogError(
      'bad-request',
      `the value of ${JSON.stringify(key)} is not a string; ${OBJECT_OF_OTHERS_HINT}`,
    );
  }
  return { key, value };
}

function foreignConverter(
  entryOf: (piece: string) => ForeignEntry,
  context: ReadContext,
): (piece: string) => unknown {
  let count = 0;
  return (piece) => {
    count += 1;
    const entry = entryOf(piece);
    try {
      return importRecordOf(entry, context);
    } catch (error) {
      if (!(error instanceof ChoiceNeededError) || count > context.skip) throw error;
      context.notices.addLeftOut('by --skip', JSON.stringify(entry.key.toString()));
      return undefined;
    }
  };
}

/** Reads a whole dotenv file into memory, since such files are small, and yields its entries. */
async function* dotenvFile(text: AsyncIterable<string>): AsyncGenerator<readonly KeyValue[], void> {
  let whole = '';
  for await (const chunk of text) {
    whole += chunk;
    if (whole.length > DOTENV_LENGTH_MAX) {
      throw new ShiplogError('bad-request', `the dotenv file has more than ${DOTENV_LENGTH_MAX} characters`);
    }
  }
  yield dotenvEntries(whole);
}

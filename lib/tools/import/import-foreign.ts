/**
 * Reads the exports of Consul and etcd. These stores have binary keys, leases and per-key flags, which
 * Shiplog does not support.
 */
import { isUtf8 } from 'node:buffer';
import { ShiplogError } from '../../base/errors.ts';
import { type ValueDocument, isBase64, valueDocumentOf, valueOf } from '../../protocol/value.ts';
import { ChoiceNeededError, type ReadContext } from './import-choices.ts';
import { HEAD_BYTES_MAX } from './import-format.ts';
import { jsonPieces } from './import-json.ts';

export interface ForeignEntry {
  readonly key: Buffer;
  readonly value: Buffer;
  /** Set if the key is temporary, because it belongs to an etcd lease or a Consul session. */
  readonly heldBy: 'lease' | 'session' | undefined;
  readonly hasFlags: boolean;
}

type ImportRecord = { readonly key: string; readonly ttl?: string } & ValueDocument;

type Fields = Readonly<Record<string, unknown>>;

const ETCD_EXPORT_COMMAND = 'etcdctl get --prefix "" -w json';

/** Parses an entry of `consul kv export`, or of Consul's HTTP API, which capitalizes the field names. */
export function consulEntryOf(piece: string): ForeignEntry {
  const fields = JSON.parse(piece) as Fields;
  const key = fields['Key'] ?? fields['key'];
  if (typeof key !== 'string') {
    throw new ShiplogError('bad-request', 'it has no key: is it an export of another program?');
  }
  return {
    key: Buffer.from(key),
    value: decodeBase64(fields['Value'] ?? fields['value'] ?? ''),
    heldBy: (fields['Session'] ?? '') === '' ? undefined : 'session',
    hasFlags: Number(fields['Flags'] ?? fields['flags'] ?? 0) !== 0,
  };
}

/** Parses an entry of an etcd export. The export omits fields that are empty or zero. */
export function etcdEntryOf(piece: string): ForeignEntry {
  const { key, value = '', lease = 0 } = JSON.parse(piece) as Fields;
  return {
    key: decodeBase64(key),
    value: decodeBase64(value),
    heldBy: Number(lease) === 0 ? undefined : 'lease',
    hasFlags: false,
  };
}

/**
 * Converts an entry as the user's choices say, or returns undefined to leave it out.
 * @throws ChoiceNeededError if the entry needs a choice that the user has not made.
 */
export function importRecordOf(
  entry: ForeignEntry,
  { choices, notices }: ReadContext,
): ImportRecord | undefined {
  const { leased, binary, flags } = choices;
  const { heldBy, hasFlags } = entry;
  const key = entry.key.toString();
  const name = JSON.stringify(key);
  const isKeyText = isUtf8(entry.key);
  const isValueText = isUtf8(entry.value);

  if (heldBy !== undefined && leased === 'skip') {
    notices.addLeftOut(`held by a ${heldBy}`, name);
    return undefined;
  }
  if (!(isKeyText && isValueText) && binary === 'skip') {
    notices.addLeftOut('not UTF-8 text', name);
    return undefined;
  }
  if (!isKeyText) {
    const message = `the key ${name} is not UTF-8 text: --binary skip leaves such keys out`;
    throw new ChoiceNeededError(message, { binary: 'skip' });
  }
  if (heldBy !== undefined && leased === undefined) {
    throw new ChoiceNeededError(
      `the key ${name} is held by a ${heldBy}, and the export does not say when that ends: --leased skip ` +
        'leaves such keys out, --leased 30s gives them a time to live, --leased never makes them permanent',
      { leased: 'skip' },
    );
  }
  if (hasFlags && flags === undefined) {
    throw new ChoiceNeededError(
      `the key ${name} has flags, which Shiplog can't store: --flags drop imports such keys without them`,
      { flags: 'drop' },
    );
  }

  if (hasFlags) notices.add('stored without their flags', name);
  const isEncoded = !isValueText && binary === 'base64';
  // The user should know these keys, because a program that expects text can't read their values.
  if (!isValueText) notices.add(isEncoded ? 'stored in base64' : 'stored as bytes, not UTF-8 text', name);
  const value = isEncoded ? entry.value.toString('base64') : valueOf(entry.value);
  const record = { key, ...valueDocumentOf(value) };
  if (heldBy === undefined || leased === undefined) return record;
  notices.add(`stored with ttl=${leased} in place of a ${heldBy}`, name);
  return leased === 'never' ? record : { ...record, ttl: leased };
}

/**
 * Yields the entries of an etcd export. The export is one JSON object, and its `kvs` array holds the entries.
 * @throws ShiplogError `export-incomplete` if the export says that etcd has more keys than it lists. All
 * entries are yielded first.
 */
export async function* etcdPieces(text: AsyncIterable<string>): AsyncGenerator<Iterable<string>, void> {
  // The JSON around the array says whether etcd left out any keys.
  let envelope = '';

  async function* fromArrayOn(): AsyncGenerator<string, void> {
    let head: string | undefined = '';
    for await (const chunk of text) {
      if (head === undefined) {
        yield chunk;
        continue;
      }
      head += chunk;
      const field = /"kvs"\s*:\s*(?=\[)/.exec(head);
      if (field !== null) {
        const arrayStart = field.index + field[0].length;
        envelope = `${head.slice(0, arrayStart)}[]`;
        yield head.slice(arrayStart);
        head = undefined;
      } else if (head.length > HEAD_BYTES_MAX) {
        break;
      }
    }
    if (head === undefined) return;
    const message = `the export of etcd has no array "kvs": make it with ${ETCD_EXPORT_COMMAND}`;
    throw new ShiplogError('bad-request', message);
  }

  const tail = yield* jsonPieces(fromArrayOn(), 'one-array');
  checkWhole(envelope + tail);
}

function checkWhole(envelope: string): void {
  let fields: Fields;
  try {
    fields = JSON.parse(envelope) as Fields;
  } catch (error) {
    const message = 'the export of etcd is cut off after its keys, or other text follows it';
    throw new ShiplogError('export-incomplete', message, { cause: error });
  }
  if (fields['more'] !== true) return;
  const message = 'the export of etcd says "more":true, so it lacks keys: export without --limit';
  throw new ShiplogError('export-incomplete', message);
}

function decodeBase64(encoded: unknown): Buffer {
  if (typeof encoded !== 'string' || !isBase64(encoded)) {
    const message = 'its key or value is not base64: is it an export of another program?';
    throw new ShiplogError('bad-request', message);
  }
  return Buffer.from(encoded, 'base64');
}

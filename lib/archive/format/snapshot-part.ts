/** Encodes and decodes the parts of a snapshot. A part holds rows in the order of their keys' bytes. */
import { readU64, writeU64 } from '../../base/integers.ts';
import { CHARACTER_BYTES_MAX } from '../../base/utf8.ts';
import { writeText, writeValue } from '../../protocol/operation-codec.ts';
import type { KeyedRow } from '../../protocol/row.ts';
import type { Compress } from './compression.ts';
import { packBinary, sha256Of, unpackBinary } from './envelope.ts';
import type { PartEntry } from './manifest.ts';
import { damagedObject } from './object-errors.ts';

/** A row with its key and value as bytes. Both are views that keep their whole part in memory. */
export interface ArchivedRow {
  readonly key: Buffer;
  readonly value: Buffer;
  /** True if the value is not UTF-8. */
  readonly isBinary: boolean;
  readonly lsn: number;
  readonly expiresAtMs: number | null;
}

const ROW_HEADER_BYTES = 16;
const DEADLINE_BYTES = 8;
const FLAG_DEADLINE = 1;
const FLAG_BINARY = 2;
const KNOWN_FLAGS = FLAG_DEADLINE | FLAG_BINARY;

/** Collects the rows of one part after another. */
export class PartEncoder {
  #content = Buffer.alloc(0);
  #contentBytes = 0;
  #rowCount = 0;
  #firstKey = '';
  #lastKey = '';

  get contentBytes(): number {
    return this.#contentBytes;
  }

  get rowCount(): number {
    return this.#rowCount;
  }

  /** Appends a row. Returns it as bytes, which are valid until the next call. */
  add({ key, value, lsn, expiresAtMs }: KeyedRow): ArchivedRow {
    const start = this.#contentBytes;
    const keyStart = start + ROW_HEADER_BYTES + (expiresAtMs === null ? 0 : DEADLINE_BYTES);
    this.#reserve(keyStart + key.length * CHARACTER_BYTES_MAX + Buffer.byteLength(value));
    const content = this.#content;
    const valueStart = keyStart + writeText(key, content, keyStart);
    const end = valueStart + writeValue(value, content, valueStart);
    const isBinary = typeof value !== 'string';
    content.writeUInt16LE((expiresAtMs === null ? 0 : FLAG_DEADLINE) | (isBinary ? FLAG_BINARY : 0), start);
    content.writeUInt16LE(valueStart - keyStart, start + 2);
    content.writeUInt32LE(end - valueStart, start + 4);
    writeU64(content, lsn, start + 8);
    if (expiresAtMs !== null) writeU64(content, expiresAtMs, start + ROW_HEADER_BYTES);

    if (this.#rowCount === 0) this.#firstKey = key;
    this.#lastKey = key;
    this.#rowCount += 1;
    this.#contentBytes = end;
    return {
      key: content.subarray(keyStart, valueStart),
      value: content.subarray(valueStart, end),
      isBinary,
      lsn,
      expiresAtMs,
    };
  }

  /** Ends the part. The next row begins a new one. */
  async take(compress: Compress): Promise<{ readonly body: Buffer; readonly entry: PartEntry }> {
    const content = this.#content.subarray(0, this.#contentBytes);
    const body = packBinary('SHIPLOGP', content, await compress(content));
    const entry = {
      firstKey: this.#firstKey,
      lastKey: this.#lastKey,
      rowCount: this.#rowCount,
      sizeBytes: body.length,
      sha256: sha256Of(body),
    };
    this.#contentBytes = 0;
    this.#rowCount = 0;
    return { body, entry };
  }

  #reserve(sizeBytes: number): void {
    if (sizeBytes <= this.#content.length) return;
    const larger = Buffer.allocUnsafe(Math.max(sizeBytes, 2 * this.#content.length));
    this.#content.copy(larger, 0, 0, this.#contentBytes);
    this.#content = larger;
  }
}

/**
 * Decodes a part, and checks it against its entry in the manifest.
 * @throws ShiplogError `archive-damaged`.
 */
export function decodePart(name: string, body: Buffer, entry: PartEntry): ArchivedRow[] {
  const sha256 = sha256Of(body);
  if (sha256 !== entry.sha256) {
    throw damagedObject(name, `its SHA-256 is ${sha256}, expected ${entry.sha256}`);
  }
  const content = unpackBinary('SHIPLOGP', name, body);
  const rows: ArchivedRow[] = [];
  for (let start = 0; start < content.length;) {
    if (start + ROW_HEADER_BYTES > content.length) throw damagedObject(name, 'a row is cut off');
    const flags = content.readUInt16LE(start);
    if ((flags & ~KNOWN_FLAGS) !== 0) throw damagedObject(name, `a row has the unknown flags ${flags}`);
    const hasDeadline = (flags & FLAG_DEADLINE) !== 0;
    const keyStart = start + ROW_HEADER_BYTES + (hasDeadline ? DEADLINE_BYTES : 0);
    const valueStart = keyStart + content.readUInt16LE(start + 2);
    const end = valueStart + content.readUInt32LE(start + 4);
    if (end > content.length) throw damagedObject(name, 'a row is cut off');
    rows.push({
      key: content.subarray(keyStart, valueStart),
      value: content.subarray(valueStart, end),
      isBinary: (flags & FLAG_BINARY) !== 0,
      lsn: readU64(content, start + 8),
      expiresAtMs: hasDeadline ? readU64(content, start + ROW_HEADER_BYTES) : null,
    });
    start = end;
  }
  if (rows.length !== entry.rowCount) {
    throw damagedObject(name, `it holds ${rows.length} rows, expected ${entry.rowCount}`);
  }
  return rows;
}

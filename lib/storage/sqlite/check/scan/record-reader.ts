/**
 * Reads the fields of a row or an index entry in place. A record begins with the size of its header and a code
 * for each field, which gives the field's type and size. The fields follow.
 */
import { ensure } from './unexpected-content.ts';
import { sizeOfVarint, varintAt } from './varint.ts';

/** The types are bits of a mask, and ascend in SQLite's sort order. Shiplog stores no REAL. */
export const FIELD_TYPE = { null: 1, integer: 2, text: 4, blob: 8 } as const;

const FIELDS_MAX = 8;
const CODE = { null: 0, zero: 8, one: 9, firstString: 12 } as const;
/** The size of an integer, by its code. */
const INTEGER_BYTES = [0, 1, 2, 3, 4, 6, 8] as const;

export class RecordReader {
  bytes: Buffer = Buffer.alloc(0);
  fieldCount = 0;
  readonly types = new Uint8Array(FIELDS_MAX);
  /** The value of each integer, and 0 for NULL. */
  readonly integers = new Float64Array(FIELDS_MAX);
  /** Field `n` lies between the offsets `n` and `n + 1`. */
  readonly offsets = new Int32Array(FIELDS_MAX + 1);

  read(bytes: Buffer, start: number, sizeBytes: number): void {
    const { types, integers, offsets } = this;
    const end = start + sizeBytes;
    const headerEnd = start + bytes[start]!;
    ensure(headerEnd < start + 0x80 && headerEnd <= end);
    let field = 0;
    let at = start + 1;
    let offset = headerEnd;
    for (; at < headerEnd; field += 1) {
      let code = bytes[at]!;
      if (code < 0x80) {
        at += 1;
      } else {
        const longCode = varintAt(bytes, at);
        ensure(longCode <= CODE.firstString + 2 * sizeBytes);
        code = longCode | 0;
        at += sizeOfVarint(code);
      }
      ensure(field < FIELDS_MAX);
      offsets[field] = offset;
      if (code >= CODE.firstString) {
        types[field] = (code & 1) === 0 ? FIELD_TYPE.blob : FIELD_TYPE.text;
        offset += (code - CODE.firstString) >> 1;
      } else if (code === CODE.null || code === CODE.zero || code === CODE.one) {
        types[field] = code === CODE.null ? FIELD_TYPE.null : FIELD_TYPE.integer;
        integers[field] = code === CODE.one ? 1 : 0;
      } else {
        ensure(code < INTEGER_BYTES.length && offset + INTEGER_BYTES[code]! <= end);
        const fieldEnd = offset + INTEGER_BYTES[code]!;
        // The shifts extend the sign.
        let value = (bytes[offset]! << 24) >> 24;
        for (offset += 1; offset < fieldEnd; offset += 1) value = value * 0x100 + bytes[offset]!;
        ensure(Math.abs(value) <= Number.MAX_SAFE_INTEGER);
        types[field] = FIELD_TYPE.integer;
        integers[field] = value;
      }
    }
    ensure(at === headerEnd && offset === end);
    offsets[field] = end;
    this.bytes = bytes;
    this.fieldCount = field;
  }

  sizeOf(field: number): number {
    return this.offsets[field + 1]! - this.offsets[field]!;
  }

  /** Compares the first `fieldCount` fields, as an index does. */
  isBefore(other: RecordReader, fieldCount: number): boolean {
    for (let field = 0; field < fieldCount; field += 1) {
      const type = this.types[field]!;
      const order =
        type - other.types[field]! ||
        (type === FIELD_TYPE.integer
          ? this.integers[field]! - other.integers[field]!
          : this.#compareBytes(other, field));
      if (order !== 0) return order < 0;
    }
    return false;
  }

  /** For short keys, this loop is faster than a call of `Buffer.compare`. */
  #compareBytes(other: RecordReader, field: number): number {
    const start = this.offsets[field]!;
    const otherStart = other.offsets[field]!;
    const sharedBytes = Math.min(this.sizeOf(field), other.sizeOf(field));
    for (let index = 0; index < sharedBytes; index += 1) {
      const order = this.bytes[start + index]! - other.bytes[otherStart + index]!;
      if (order !== 0) return order;
    }
    return this.sizeOf(field) - other.sizeOf(field);
  }
}

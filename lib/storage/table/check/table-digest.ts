/**
 * Computes a digest that is equal on two nodes exactly if their tables are equal.
 *
 * The digest is the SHA-256 of all rows, sorted by their keys' UTF-8 bytes. Each row is encoded as:
 *
 *   u32  length of the key in bytes      (all numbers big endian)
 *   ...  key, UTF-8
 *   u32  length of the value in bytes
 *   ...  value
 *   u64  LSN of the row's last write, plus 2^63 if the row has a deadline
 *   u64  the deadline, only if there is one
 *
 * Without the lengths, the rows ("a", "bc") and ("ab", "c") would hash the same. Without the LSN, two
 * different writes of the same value would hash the same.
 */
import { createHash } from 'node:crypto';
import type { StoredRow } from '../../../protocol/row.ts';

/** Small rows are hashed together, because a call to `hash.update` costs more than copying them. */
const GATHER_BYTES = 64 * 1024;

export class TableDigester {
  readonly #hash = createHash('sha256');
  readonly #gathered = Buffer.allocUnsafe(GATHER_BYTES);
  #filled = 0;
  #rowCount = 0;

  /** Rows must come in the order of their keys' bytes. */
  add(
    key: Uint8Array,
    value: Uint8Array,
    { lsn, expiresAtMs }: Pick<StoredRow, 'lsn' | 'expiresAtMs'>,
  ): void {
    this.#rowCount += 1;
    this.#addUint32(key.length);
    this.#addBytes(key);
    this.#addUint32(value.length);
    this.#addBytes(value);
    this.#addUint64(lsn, expiresAtMs === null ? 0 : 2 ** 31);
    if (expiresAtMs !== null) this.#addUint64(expiresAtMs);
  }

  /** Ends the digest: the digester takes no more rows. */
  finish(): { readonly rowCount: number; readonly sha256: string } {
    this.#flush();
    return { rowCount: this.#rowCount, sha256: this.#hash.digest('hex') };
  }

  /** Hashes a 64-bit number: `value + (highBits * 2^32)`. */
  #addUint64(value: number, highBits = 0): void {
    this.#addUint32(Math.floor(value / 2 ** 32) + highBits);
    this.#addUint32(value % 2 ** 32);
  }

  #addUint32(value: number): void {
    if (this.#filled + 4 > GATHER_BYTES) this.#flush();
    this.#filled = this.#gathered.writeUInt32BE(value, this.#filled);
  }

  #addBytes(bytes: Uint8Array): void {
    if (bytes.length > GATHER_BYTES / 4) {
      this.#flush();
      this.#hash.update(bytes);
      return;
    }
    if (this.#filled + bytes.length > GATHER_BYTES) this.#flush();
    this.#gathered.set(bytes, this.#filled);
    this.#filled += bytes.length;
  }

  #flush(): void {
    this.#hash.update(this.#gathered.subarray(0, this.#filled));
    this.#filled = 0;
  }
}

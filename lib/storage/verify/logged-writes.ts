/** The last write of each key in a log, as far as a table has applied it. */
import { hash } from 'node:crypto';
import { unreachable } from '../../base/errors.ts';
import { decodeOperations } from '../../protocol/operation-codec.ts';
import type { PutOperation, RenewOperation } from '../../protocol/operation.ts';
import type { Value } from '../../protocol/value.ts';
import type { FrameRecord } from '../wal/segment-reader.ts';

export interface LoggedWritesOptions {
  readonly appliedLsn: number;
  readonly comparesValues: boolean;
  /** The default is all keys. */
  readonly isWanted?: (key: string) => boolean;
}

export interface LastWrite {
  readonly lsn: number;
  readonly expiresAtMs: number | null;
  readonly isDelete: boolean;
  /** Undefined for a delete, or if values are not compared. */
  readonly valueHash: number | undefined;
}

/** Six bytes of a value's SHA-256 fit into a JavaScript number, and rarely collide. */
const VALUE_HASH_BYTES = 6;
/** A write is three numbers, which take less memory than an object. */
const FIELD = { lsn: 0, expiresAtMs: 1, valueHash: 2 };
/** These stand in place of a time or a hash. */
const NONE = -1;
const DELETE = -2;

export class LoggedWrites {
  readonly #options: LoggedWritesOptions;
  readonly #offsets = new Map<string, number>();
  readonly #fields: number[] = [];

  constructor(options: LoggedWritesOptions) {
    this.#options = options;
  }

  get keyCount(): number {
    return this.#offsets.size;
  }

  /** The frames must come in the log's order. */
  add({ header, payload }: FrameRecord): void {
    const { appliedLsn, comparesValues } = this.#options;
    if (header.firstLsn > appliedLsn) return;
    for (const [index, operation] of decodeOperations(payload, header.operationCount).entries()) {
      const lsn = header.firstLsn + index;
      switch (operation.kind) {
        case 'put':
        case 'renew':
          if (!this.#isWanted(operation.key)) break;
          this.#set(
            operation.key,
            lsn,
            operation.expiresAtMs ?? NONE,
            comparesValues ? hashOfWritten(operation) : NONE,
          );
          break;
        case 'delete':
          if (this.#isWanted(operation.key)) this.#set(operation.key, lsn, NONE, DELETE);
          break;
        case 'answer':
        case 'epoch-begin':
        case 'epoch-end':
          break;
        default:
          unreachable(operation);
      }
    }
  }

  /** Removes the key, and returns its last write. */
  take(key: string): LastWrite | undefined {
    const offset = this.#offsets.get(key);
    if (offset === undefined) return undefined;
    this.#offsets.delete(key);
    return this.#writeAt(offset);
  }

  /** Yields the keys that have not been taken. */
  *rest(): Generator<readonly [string, LastWrite], void> {
    for (const [key, offset] of this.#offsets) yield [key, this.#writeAt(offset)];
  }

  #isWanted(key: string): boolean {
    return this.#options.isWanted?.(key) ?? true;
  }

  #set(key: string, lsn: number, expiresAtMs: number, valueHash: number): void {
    const offset = this.#offsets.get(key) ?? this.#fields.length;
    this.#offsets.set(key, offset);
    this.#fields[offset + FIELD.lsn] = lsn;
    this.#fields[offset + FIELD.expiresAtMs] = expiresAtMs;
    this.#fields[offset + FIELD.valueHash] = valueHash;
  }

  #writeAt(offset: number): LastWrite {
    const expiresAtMs = this.#fields[offset + FIELD.expiresAtMs]!;
    const valueHash = this.#fields[offset + FIELD.valueHash]!;
    return {
      lsn: this.#fields[offset + FIELD.lsn]!,
      expiresAtMs: expiresAtMs === NONE ? null : expiresAtMs,
      isDelete: valueHash === DELETE,
      valueHash: valueHash < 0 ? undefined : valueHash,
    };
  }
}

export function hashOf(value: Value): number {
  return hash('sha256', value, 'buffer').readUIntBE(0, VALUE_HASH_BYTES);
}

function hashOfWritten(operation: PutOperation | RenewOperation): number {
  if (operation.kind === 'put') return hashOf(operation.value);
  return Buffer.from(operation.valueHash, 'hex').readUIntBE(0, VALUE_HASH_BYTES);
}

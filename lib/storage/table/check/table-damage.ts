/**
 * The two kinds of damage to a table, and what a node knows of its own. A peer's row mends a damaged row. Any other
 * damage, such as a corrupt page or a wrong entry in the key index, takes a new copy of the table.
 */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { ShiplogError, isShiplogError } from '../../../base/errors.ts';
import { loggedKey } from '../../../env/observe/logged-key.ts';
import type { Value } from '../../../protocol/value.ts';

/** A table with more damaged rows than this needs a new copy. */
export const DAMAGED_KEYS_MAX = 1_000;

/**
 * The message names the key only as a log would. Background work meets damage too, so the text can reach any log, a
 * peer, or the status that a monitor reads.
 */
export class DamagedRowError extends ShiplogError {
  readonly key: string;

  constructor(key: string) {
    super(
      'row-damaged',
      `the stored row of the key ${JSON.stringify(loggedKey(key))} does not match its checksum`,
    );
    this.key = key;
  }
}

export class DamagedTableError extends ShiplogError {
  /** For the operator. It may name a file, so the message leaves it out. */
  readonly reason: string;

  constructor(reason: string) {
    super('row-damaged', "the request needs a damaged part of this node's table; ask another node");
    this.reason = reason;
  }
}

export function isDamage(error: unknown): boolean {
  return isShiplogError(error, 'row-damaged');
}

/** Returns the result of `read`, or `fallback` if it meets damage. */
export function unlessDamaged<Result, const Fallback>(
  read: () => Result,
  fallback: Fallback,
): Result | Fallback {
  try {
    return read();
  } catch (error) {
    if (isDamage(error)) return fallback;
    throw error;
  }
}

export class TableDamage {
  /** Fires at each new finding, in the middle of the read that has made it. */
  readonly found = new Broadcast();
  /** The damaged keys, each with its value if a peer has offered one. */
  readonly #rows = new Map<string, Value | undefined>();
  #reason: string | undefined;
  #hasMoreRows = false;

  get keys(): readonly string[] {
    return [...this.#rows.keys()];
  }

  get rowCount(): number {
    return this.#rows.size;
  }

  /** True if more rows are damaged than `keys` lists. */
  get hasMoreRows(): boolean {
    return this.#hasMoreRows;
  }

  /** The first damage that no row can mend. It stays until the table is closed. */
  get reason(): string | undefined {
    return this.#reason;
  }

  /** Ignores an error that tells of no damage. */
  note(error: unknown): void {
    if (error instanceof DamagedRowError) this.#add([error.key]);
    if (!(error instanceof DamagedTableError) || this.#reason !== undefined) return;
    this.#reason = error.reason;
    this.found.fire();
  }

  /** Takes the damaged keys that a scan of the whole table has found. */
  noteScan(keys: readonly string[]): void {
    this.#hasMoreRows = false;
    this.#add(keys);
  }

  forget(key: string): void {
    this.#rows.delete(key);
  }

  /** Keeps a value that is newer than the table, for the key's next renewal. The renewal's hash decides if it fits. */
  offer(key: string, value: Value): void {
    if (this.#rows.has(key)) this.#rows.set(key, value);
  }

  offeredValue(key: string): Value | undefined {
    return this.#rows.get(key);
  }

  #add(keys: readonly string[]): void {
    const countBefore = this.#rows.size;
    for (const key of keys.filter((each) => !this.#rows.has(each))) {
      if (this.#rows.size < DAMAGED_KEYS_MAX) this.#rows.set(key, undefined);
      else this.#hasMoreRows = true;
    }
    if (this.#rows.size > countBefore) this.found.fire();
  }
}

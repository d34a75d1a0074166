/**
 * The keys as the commands of one transaction see them: the rows that were read, under the writes so far.
 *
 * A key whose row has not been fetched looks missing. The caller finds it in `reads`, fetches it, and starts over.
 */
import type { Words } from '../resp/command-parser.ts';
import type { Bytes, Reply } from '../resp/reply.ts';

export interface Item {
  readonly value: Bytes;
  readonly deadlineMs?: number | undefined;
}

export interface StoredItem extends Item {
  readonly position: string;
}

/** The rows at one moment. A key that does not exist maps to undefined. */
export interface Rows {
  readonly items: ReadonlyMap<Bytes, StoredItem | undefined>;
  /** The cluster's time. It is before the deadline of each item. */
  readonly nowMs: number;
}

export interface ScriptCall {
  readonly source: Bytes;
  readonly keys: Words;
  readonly args: Words;
}

export type Interpreter = (view: View, call: ScriptCall) => Reply;

export class View {
  /** The keys on whose rows the replies or the writes depend. */
  readonly reads = new Set<Bytes>();
  /** A deleted key maps to undefined. */
  readonly writes = new Map<Bytes, Item | undefined>();
  /** The errors for commands that scripts have called, and that the gateway lacks. */
  readonly refusals = new Set<Bytes>();
  readonly nowMs: number;
  readonly #items: Rows['items'];
  readonly #interpreter: Interpreter | undefined;

  constructor({ items, nowMs }: Rows, interpreter: Interpreter | undefined) {
    this.#items = items;
    this.nowMs = nowMs;
    this.#interpreter = interpreter;
  }

  get(key: Bytes): Item | undefined {
    return this.writes.has(key) ? this.writes.get(key) : this.#read(key);
  }

  /** A deadline that has passed deletes the key. */
  set(key: Bytes, item: Item): void {
    if ((item.deadlineMs ?? Infinity) > this.nowMs) this.writes.set(key, item);
    else this.delete(key);
  }

  /** Sets the value, and keeps the deadline. */
  replaceValue(key: Bytes, value: Bytes): void {
    this.set(key, { value, deadlineMs: this.get(key)?.deadlineMs });
  }

  /** Returns whether the key existed. */
  delete(key: Bytes): boolean {
    if (this.get(key) === undefined) return false;
    this.writes.set(key, undefined);
    return true;
  }

  /** Returns whether the key's last write has this position. Undefined stands for a missing key. */
  isAt(key: Bytes, position: string | undefined): boolean {
    return !this.writes.has(key) && this.#read(key)?.position === position;
  }

  /** Only a view in the thread for scripts has an interpreter. */
  runScript(call: ScriptCall): Reply {
    return this.#interpreter!(this, call);
  }

  #read(key: Bytes): StoredItem | undefined {
    this.reads.add(key);
    return this.#items.get(key);
  }
}

/** Bulk imports of JSON lines, as the HTTP layer sees them. */
import type { BodyBudget } from '../../base/body-budget.ts';
import type { ShiplogError } from '../../base/errors.ts';
import type { UnderQuota, WriteDurability } from '../write-api.ts';
import type { Position } from '../../protocol/position.ts';
import type { Value } from '../../protocol/value.ts';

export interface ImportOptions extends UnderQuota {
  /** The client can ask for the import's outcome by this id later. */
  readonly id: string | undefined;
  readonly durability: WriteDurability;
  /** The import skips this many lines, which an earlier attempt has stored. */
  readonly skip: number;
  /** Makes the import fail if its body has only blank lines, or none. */
  readonly refusesEmpty?: boolean;
  /**
   * The request body.
   * - `next` returns the next chunk, or undefined at the end.
   * - `stop` makes a pending `next` reject.
   */
  readonly body: { next(): Promise<Buffer | undefined>; stop(reason: Error): void };
  readonly budget: BodyBudget;
  /** Throws if the client may not write this key. The import then ends as it does at an invalid line. */
  readonly checkKey: (key: string) => void;
  /** The import calls this after each batch has become durable. */
  readonly onProgress: (running: RunningImport) => void;
}

/** What an undo of an import has to select. */
export interface Footprint {
  /** All keys that the import has written begin with this prefix. */
  readonly prefix: string;
  readonly keyCount: number;
  /** The position just before the import's first write. */
  readonly positionBefore: Position;
  /** True if another client has written under the prefix between the import's first and last write. */
  readonly hasOtherWriter: boolean;
}

export interface RunningImport {
  readonly footprint: Footprint;
  /**
   * The number of lines, from the start of the body, that have reached the requested ack level. Skipped lines
   * count too.
   */
  readonly durableLines: number;
  /** The position of the import's last write on this node. Replicas may not have confirmed that write. */
  readonly position: Position;
  /**
   * Resolves when the import has ended and its last commit has finished. It never rejects. The result is:
   * - undefined, if all input lines are durable;
   * - otherwise, an error that says how many lines are durable.
   */
  readonly ended: Promise<ShiplogError | undefined>;
  /**
   * Stops the import. A commit that is already running completes. All other uncommitted lines are dropped.
   */
  stop(reason: Error): void;
}

export interface ImportAccount {
  readonly state: 'running' | 'done' | 'failed';
  readonly lines: number;
  readonly position: string;
  /**
   * Set if a batch may or may not have been stored. For example, if `lines` is 100 and this is 150, lines 1
   * to 100 are stored and lines 101 to 150 are uncertain.
   */
  readonly uncertainThroughLine?: number;
}

/**
 * Lets the node's extension check a value in one of its own formats, which a user may have edited. Returns undefined
 * for any other value. The promise has the value to store, or rejects with `bad-request` if the value is invalid.
 */
export type StoredFormOf = (key: string, value: Value) => Promise<Value> | undefined;

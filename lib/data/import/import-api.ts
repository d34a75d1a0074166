/** Bulk imports of JSON lines, as the HTTP layer sees them. */
import type { BodyBudget } from '../../base/body-budget.ts';
import type { ShiplogError } from '../../base/errors.ts';
import type { WriteDurability } from '../write-api.ts';
import type { Position } from '../../protocol/position.ts';

export interface ImportOptions {
  /** The client can ask for the import's outcome by this id later. */
  readonly id: string | undefined;
  readonly durability: WriteDurability;
  /** The import skips this many lines, which an earlier attempt has stored. */
  readonly skip: number;
  /**
   * `next` returns the next chunk of the body, or undefined at its end. `stop` makes a pending `next` reject.
   */
  readonly body: { next(): Promise<Buffer | undefined>; stop(reason: Error): void };
  readonly budget: BodyBudget;
  /** The import calls this after each batch has become durable. */
  readonly onProgress: (running: RunningImport) => void;
}

export interface RunningImport {
  /** This many lines from the start of the body, skipped lines included, are as durable as requested. */
  readonly durableLines: number;
  /** This is the position of the last stored operation, even if too few replicas have confirmed it. */
  readonly position: Position;
  /**
   * Resolves when no batch is in flight any more: with undefined if the whole body is durable, and otherwise
   * with an error that says how many lines are. It never rejects.
   */
  readonly ended: Promise<ShiplogError | undefined>;
  /** Stops the import. The batch in flight is completed, and the pending batch is dropped. */
  stop(reason: Error): void;
}

export interface ImportAccount {
  readonly state: 'running' | 'done' | 'failed';
  readonly lines: number;
  readonly position: string;
  /** Further lines, through this one, may also be stored. */
  readonly uncertainThroughLine?: number;
}

export interface NodeImports {
  /** Starts an import. An earlier import with the same id must have ended; see `supersede`. */
  begin(options: ImportOptions): RunningImport;
  /**
   * Stops the import with this id, and resolves when none of its batches is in flight any more.
   * @throws ShiplogError `stopping` if a later import with this id has arrived meanwhile.
   */
  supersede(id: string): Promise<void>;
  account(id: string): ImportAccount | undefined;
}

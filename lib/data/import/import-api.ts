/** Bulk imports of JSON lines, as the HTTP layer sees them. */
import type { BodyBudget } from '../../base/body-budget.ts';
import type { ShiplogError } from '../../base/errors.ts';
import type { WriteDurability } from '../write-api.ts';
import type { Position } from '../../protocol/position.ts';

export interface ImportOptions {
  /** By which it can be asked for later. */
  readonly id: string | undefined;
  readonly durability: WriteDurability;
  /** The first so many lines are in the cluster already. */
  readonly skip: number;
  /**
   * Where chunks of the body come from, undefined at its end; `stop` makes the one that is waited for reject.
   */
  readonly body: { next(): Promise<Buffer | undefined>; stop(reason: Error): void };
  readonly budget: BodyBudget;
  /** Called after each batch that is durable. */
  readonly onProgress: (running: RunningImport) => void;
}

export interface RunningImport {
  /** The first so many lines of the body, those that were skipped included, are as durable as asked for. */
  readonly durableLines: number;
  /** Of the last operation that is stored, also where too few replicas have confirmed it. */
  readonly position: Position;
  /**
   * Resolves when nothing is on its way any more: undefined where the whole body is durable, else why not,
   * with what is. Never rejects.
   */
  readonly ended: Promise<ShiplogError | undefined>;
  /** Ends it: what is on its way is finished, what was gathered is dropped. */
  stop(reason: Error): void;
}

export interface ImportAccount {
  readonly state: 'running' | 'done' | 'failed';
  readonly lines: number;
  readonly position: string;
  /** Lines up to this one may be there, too. */
  readonly uncertainThroughLine?: number;
}

export interface NodeImports {
  /** One of the same name has to have ended. */
  begin(options: ImportOptions): RunningImport;
  /**
   * Ends the import that has this name, and resolves when nothing of it is on its way any more.
   * @throws ShiplogError `stopping` where yet another one has come meanwhile.
   */
  supersede(id: string): Promise<void>;
  account(id: string): ImportAccount | undefined;
}

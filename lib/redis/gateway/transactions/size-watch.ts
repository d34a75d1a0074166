import type { CollectionTooLarge } from '../../evaluator/view/size-limit.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';

/** Holds the gateway's size limit for collections, and reports collections that approach or exceed it. */
export class SizeWatch {
  /** Undefined unless `--collection-size` sets it. */
  readonly bytesMax: number | undefined;
  readonly #stats: GatewayStats;
  readonly #warn: (message: string) => void;

  constructor(bytesMax: number | undefined, stats: GatewayStats, warn: (message: string) => void) {
    this.bytesMax = bytesMax;
    this.#stats = stats;
    this.#warn = warn;
  }

  /** Call this after a commit, with the warnings of `checkSizes`. */
  noteWritten(warnings: readonly string[]): void {
    this.#stats.counts.largeCollectionWrites += warnings.length;
    for (const warning of warnings) this.#warn(warning);
  }

  noteRefused({ message }: CollectionTooLarge): void {
    this.#stats.counts.refusedCollectionWrites += 1;
    this.#warn(message);
  }
}

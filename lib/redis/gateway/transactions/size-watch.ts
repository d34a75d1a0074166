import type { CollectionTooLarge } from '../../evaluator/view/size-limit.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';

/** Holds the gateway's size limit for collections, and reports collections that approach or exceed it. */
export class SizeWatch {
  /** The maximum size of one collection, such as a hash. Undefined unless `--collection-size` sets it. */
  readonly bytesMax: number | undefined;
  readonly #stats: GatewayStats;
  readonly #warn: (message: string) => void;

  constructor(bytesMax: number | undefined, stats: GatewayStats, warn: (message: string) => void) {
    this.bytesMax = bytesMax;
    this.#stats = stats;
    this.#warn = warn;
  }

  /**
   * Call this after a commit, with a warning for each written collection that is above half of its size limit
   * (see `checkSizes`). It logs the warnings, and counts them in the gateway's statistics.
   */
  noteWritten(warnings: readonly string[]): void {
    this.#stats.counts.largeCollectionWrites += warnings.length;
    for (const warning of warnings) this.#warn(warning);
  }

  /** Logs and counts a write that was rejected because its collection would be too large. */
  noteRefused({ message }: CollectionTooLarge): void {
    this.#stats.counts.refusedCollectionWrites += 1;
    this.#warn(message);
  }
}

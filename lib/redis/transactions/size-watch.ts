import type { CollectionTooLarge } from '../../evaluator/view/size-limit.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';

/** Holds the gateway's size limit for collections, and reports collections that approach or exceed it. */
export class SizeWatch {
  /** The value of `--collection-size`, if it was given. */
  readonly bytesMax: number | undefined;
  readonly #stats: GatewayStats;
  readonly #warn: (message: string) => void;

  constructor(bytesMax: number | undefined, stats: GatewayStats, warn: (message: string) => void) {
    this.bytesMax = bytesMax;
    this.#stats = stats;
    this.#warn = warn;
  }

  /** Logs and counts the warnings of `checkSizes` for writes that were committed. */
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

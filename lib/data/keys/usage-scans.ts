import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { boundsOf } from '../../protocol/key-range.ts';
import type { UsageDocument, UsageRequest } from '../../protocol/usage-document.ts';
import type { EngineSource } from '../engine-source.ts';
import { UsageTally } from './usage-tally.ts';

/**
 * Measures what takes the space under a prefix. Each slice is a short read of its own, so listings and
 * checkpoints can run in between. In return, the result is not a consistent snapshot.
 */
export class UsageScans {
  readonly #source: Pick<EngineSource, 'readableEngine'>;
  #runningCount = 0;

  constructor(source: Pick<EngineSource, 'readableEngine'>) {
    this.#source = source;
  }

  /** @throws ShiplogError `overloaded` or `not-ready`; the signal's reason. */
  async run(request: UsageRequest, signal: AbortSignal): Promise<UsageDocument> {
    if (this.#runningCount >= LIMITS.usageScansMax) {
      throw new ShiplogError(
        'overloaded',
        `this node is measuring ${LIMITS.usageScansMax} prefixes already; ask again later`,
      );
    }
    this.#runningCount += 1;
    try {
      return await this.#scan(request, signal);
    } finally {
      this.#runningCount -= 1;
    }
  }

  async #scan(request: UsageRequest, signal: AbortSignal): Promise<UsageDocument> {
    const { prefix, delimiter } = request;
    const tally = new UsageTally(request);
    let bounds = boundsOf({ prefix });
    for (;;) {
      signal.throwIfAborted();
      // The node may replace its data with a snapshot between two slices.
      const { store, table } = this.#source.readableEngine();
      const slice = await store.usageSlice({ bounds, prefix, delimiter, nowMs: table.nowMs() });
      tally.add(slice);
      if (slice.next === undefined) return tally.finish();
      bounds = boundsOf({ prefix, after: slice.next });
    }
  }
}

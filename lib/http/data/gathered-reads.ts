/**
 * Collects `GET /get/KEY` requests, because the row cache looks up keys faster in a batch
 * (`RowCache.prefetch`). The batch runs at the end of the event-loop turn, or as soon as it has `READS_MAX`
 * requests.
 */
import { LIMITS } from '../../base/limits.ts';
import type { DataCalls } from './data-calls.ts';
import type { DataRequest } from './data-request.ts';

const READS_MAX = 64;

export class GatheredReads {
  readonly #calls: DataCalls;
  readonly #requests: DataRequest[] = [];
  /**
   * Holds the keys of the collected `/get` requests, one after another, until they are looked up together.
   */
  readonly #keys = Buffer.allocUnsafeSlow(2 * LIMITS.requestHeadBytesMax);
  readonly #keyEnds = new Uint32Array(1 + READS_MAX);

  constructor(calls: DataCalls) {
    this.#calls = calls;
  }

  /** Adds a request and copies its key, so the caller may reuse the request's buffer. */
  add(request: DataRequest): void {
    const count = this.#requests.push(request);
    this.#keyEnds[count] = request.moveTo(this.#keys, this.#keyEnds[count - 1]!);
    if (count === READS_MAX || this.#keyEnds[count] > LIMITS.requestHeadBytesMax) this.execute();
  }

  execute(): void {
    if (this.#requests.length === 0) return;
    const requests = this.#requests.splice(0);
    this.#calls.node.reads.hotReads()?.rows.prefetch(this.#keys, this.#keyEnds, requests.length);
    this.#calls.executeAll(requests);
  }
}

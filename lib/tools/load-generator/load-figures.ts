/** Collects the results of one benchmark run: request counts, errors and latencies. */
import { type LatencyFigures, LatencyHistogram } from './latency-histogram.ts';
import type { RequestKind } from './protocol.ts';

export interface LoadFigures {
  readonly elapsedMs: number;
  /** The number of requests sent, which equals `answered` plus `failed`. */
  readonly requests: number;
  /** The number of requests that got a 200, or a 404 for a missing key. */
  readonly answered: number;
  readonly failed: number;
  /** The number of answered requests that found no such key. */
  readonly missing: number;
  /** The requests that were due at a fixed rate, but found no free connection. */
  readonly unsent: number;
  /** Counts the failures by reason: an HTTP status or a connection error. */
  readonly errors: Readonly<Record<string, number>>;
  /** The last connection error, if the load ended early because the node stayed unreachable. */
  readonly gaveUp: string | null;
  readonly requestsPerS: number;
  readonly reads: OperationFigures;
  readonly writes: OperationFigures;
  readonly all: OperationFigures;
}

export interface OperationFigures {
  readonly answered: number;
  /** The latency percentiles in milliseconds, or null if there are no samples. */
  readonly latencyMs: LatencyFigures | null;
}

class OperationRecord {
  readonly histogram = new LatencyHistogram();
  answered = 0;

  get figures(): OperationFigures {
    return { answered: this.answered, latencyMs: this.histogram.figures };
  }
}

export class LoadRecorder {
  readonly #reads = new OperationRecord();
  readonly #writes = new OperationRecord();
  readonly #errors = new Map<string, number>();
  #failed = 0;
  #missing = 0;
  #unsent = 0;
  #gaveUp: string | null = null;

  get answered(): number {
    return this.#reads.answered + this.#writes.answered;
  }

  get failed(): number {
    return this.#failed;
  }

  answer(kind: RequestKind, latencyMs: number, isMissing: boolean): void {
    const operation = this.#of(kind);
    operation.answered += 1;
    operation.histogram.record(latencyMs);
    if (isMissing) this.#missing += 1;
  }

  /**
   * Counts a failed request, but does not record its latency. Errors often come back quickly, and would make
   * the node look faster than it is.
   */
  fail(reason: string): void {
    this.#failed += 1;
    this.#errors.set(reason, (this.#errors.get(reason) ?? 0) + 1);
  }

  /** Fails a request that is unanswered at the end. Its wait is recorded as a lower bound of its latency. */
  abandon(kind: RequestKind, waitedMs: number): void {
    this.fail('no answer');
    this.#of(kind).histogram.record(waitedMs);
  }

  neverSent(kind: RequestKind, waitedMs: number): void {
    this.#unsent += 1;
    this.#of(kind).histogram.record(waitedMs);
  }

  giveUp(reason: string): void {
    this.#gaveUp = reason;
  }

  figures(elapsedMs: number): LoadFigures {
    const { answered } = this;
    const both = new LatencyHistogram();
    both.add(this.#reads.histogram);
    both.add(this.#writes.histogram);
    return {
      elapsedMs: Math.round(elapsedMs * 1_000) / 1_000,
      requests: answered + this.#failed,
      answered,
      failed: this.#failed,
      missing: this.#missing,
      unsent: this.#unsent,
      errors: Object.fromEntries(this.#errors),
      gaveUp: this.#gaveUp,
      requestsPerS: elapsedMs > 0 ? Math.round((10_000 * 1_000 * answered) / elapsedMs) / 10_000 : 0,
      reads: this.#reads.figures,
      writes: this.#writes.figures,
      all: { answered, latencyMs: both.figures },
    };
  }

  #of(kind: RequestKind): OperationRecord {
    return kind === 'get' ? this.#reads : this.#writes;
  }
}

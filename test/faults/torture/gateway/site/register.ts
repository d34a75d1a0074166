/**
 * The model of one key that clients and the operator write at the same time. Each write has a span of time, and the
 * values that it may leave. A read may show the value of any write that began before the read ended, unless a sure
 * write lies wholly between the two. A write is sure if it was acknowledged, and can't have left the key as it was.
 */
import type { Finding } from '../../checks/history-check.ts';
import type { Value } from '../reads/subjects.ts';

/** A write that has failed may still land for this long. That outlasts a fault, and TCP's retries after it. */
export const LANDING_MS_MAX = 30_000;

export interface Span {
  readonly beginMs: number;
  readonly endMs: number;
}

/** A write is `done` if it is sure, `optional` if it is over but may have spared the key, and else `unknown`. */
export type Ending = 'done' | 'optional' | 'unknown';

interface ModelledWrite {
  readonly values: readonly Value[];
  readonly beginMs: number;
  endMs: number;
  isSure: boolean;
}

export class Register {
  readonly key: string;
  readonly #isEvictable: boolean;
  readonly #now: () => number;
  readonly #writes: ModelledWrite[] = [
    { values: [null], beginMs: -Infinity, endMs: -Infinity, isSure: true },
  ];

  /** An evictable key may be missing at any time, but must not show a replaced value either. */
  constructor(key: string, { isEvictable = false, now = (): number => performance.now() } = {}) {
    this.key = key;
    this.#isEvictable = isEvictable;
    this.#now = now;
  }

  /** Returns the function to call when the write has ended. */
  beginWrite(values: readonly Value[]): (ending: Ending) => void {
    const write: ModelledWrite = { values, beginMs: this.#now(), endMs: Infinity, isSure: false };
    this.#writes.push(write);
    return (ending) => {
      write.endMs = this.#now() + (ending === 'unknown' ? LANDING_MS_MAX : 0);
      write.isSure = ending === 'done';
    };
  }

  /** Returns all values that a read in this span may show. */
  valuesDuring({ beginMs, endMs }: Span): Value[] {
    const floorMs =
      this.#writes.findLast((write) => write.isSure && write.endMs < beginMs)?.beginMs ?? -Infinity;
    const values = this.#writes
      .filter((write) => write.endMs >= floorMs && write.beginMs <= endMs)
      .flatMap((write) => write.values);
    return [...new Set(this.#isEvictable ? [...values, null] : values)];
  }

  judge(reader: string, value: Value, span: Span): Finding | undefined {
    const expected = this.valuesDuring(span);
    if (expected.includes(value)) return undefined;
    const finding = {
      key: this.key,
      detail: `${reader} got ${value}, expected ${expected.map(String).join(' or ')}`,
    };
    if (value === null) return { kind: 'lost', ...finding };
    return { kind: this.valuesDuring(until(span.endMs)).includes(value) ? 'stale' : 'phantom', ...finding };
  }
}

export function since(beginMs: number): Span {
  return { beginMs, endMs: performance.now() };
}

/** A read in this span may show any value that the key has had. */
export function until(endMs: number): Span {
  return { beginMs: -Infinity, endMs };
}

/** Computes with stretches of the log. These functions are pure. */

export interface LogSpan {
  readonly afterLsn: number;
  readonly throughLsn: number;
}

/** Joins spans that touch or overlap, and drops empty ones. The result is in the order of the log. */
export function joinSpans(spans: readonly LogSpan[]): readonly LogSpan[] {
  const joined: LogSpan[] = [];
  for (const { afterLsn, throughLsn } of spans.toSorted((one, other) => one.afterLsn - other.afterLsn)) {
    if (throughLsn <= afterLsn) continue;
    const last = joined.at(-1);
    if (last === undefined || afterLsn > last.throughLsn) joined.push({ afterLsn, throughLsn });
    else if (throughLsn > last.throughLsn) joined[joined.length - 1] = { ...last, throughLsn };
  }
  return joined;
}

/** Returns the span that has the operation with this LSN. */
export function spanWith(spans: readonly LogSpan[], lsn: number): LogSpan | undefined {
  return spans.find(({ afterLsn, throughLsn }) => afterLsn < lsn && lsn <= throughLsn);
}

/** What a node has tried of the promises that it may have to keep: the `checks` field of `GET /status`. */

/** `unknown` means that the check has not been tried yet, or that its last probe is too old. */
export type CheckVerdict = 'ok' | 'failed' | 'unknown';

export interface Check {
  /**
   * The name is one of a few fixed words such as `disk-space`, and serves as a metric label. The names of the
   * archive's checks begin with `archive`.
   */
  readonly name: string;
  readonly verdict: CheckVerdict;
  /** The time since the last probe, or null if there was none. */
  readonly ageMs: number | null;
  /** Why the check does not hold, or null if it does. */
  readonly cause: string | null;
  /** What an operator can do about a failed check. It is null for the other verdicts. */
  readonly remedy: string | null;
}

/** Both texts are clauses for an operator, in lower case and without a full stop. */
export interface CheckFailure {
  readonly cause: string;
  readonly remedy: string;
}

/** A part of a node that contributes checks. Every status asks it, so it answers from memory. */
export interface CheckSource {
  checks(): readonly Check[];
}

/** Returns a check that was tried `ageMs` ago. It holds if there is no `failure`. */
export function triedCheck(name: string, failure: CheckFailure | undefined, ageMs = 0): Check {
  return {
    name,
    verdict: failure === undefined ? 'ok' : 'failed',
    ageMs: Math.round(ageMs),
    cause: failure?.cause ?? null,
    remedy: failure?.remedy ?? null,
  };
}

export function untriedCheck(name: string, cause = 'it has not been tried yet'): Check {
  return { name, verdict: 'unknown', ageMs: null, cause, remedy: null };
}

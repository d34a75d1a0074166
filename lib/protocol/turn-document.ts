/** How a batch asks for a turn, and how a `412` grants one. lib/write/turns/README.md has the rules. */
import type { ValueDocument } from './value.ts';

export const TURN_HEADER = 'shiplog-turn';

/** The primary keeps a turn for at most this long, unless its caller renews it. */
export const TURN_MS_MAX = 1_000;
/** This is enough for a round trip and a quick computation, also on a busy machine. */
const TURN_MS_MIN = 50;

export interface TurnRequest {
  /** The caller needs at most this long from the answer to its next batch. With 0, it gives its turn back. */
  readonly lengthMs: number;
  /** Names the turn that the caller's previous answer has granted. */
  readonly id?: string | undefined;
  /** If this is set, the batch only keeps that turn for `lengthMs` more. Nodes up to 0.33 refuse it. */
  readonly isRenewal?: true;
}

/** The member `turn` of a `412`. */
export interface TurnDocument {
  readonly id: string;
  /** The row of each key that has a condition. They are left out if they are many or large. */
  readonly rows?: readonly TurnRow[];
}

/** This is a row as `/mget?bytes=base64` shows it. */
export type TurnRow = { readonly key: string } & (
  | { readonly value: null }
  | (ValueDocument & { readonly position: string; readonly expires?: string })
);

/** Returns the time to ask for, if the caller's last computation took `workedMs`. The next one may be larger. */
export function turnLengthFor(workedMs: number): number {
  return Math.min(TURN_MS_MAX, TURN_MS_MIN * Math.ceil((1 + 4 * workedMs) / TURN_MS_MIN));
}

export function formatTurnRequest({ lengthMs, id, isRenewal }: TurnRequest): string {
  return id === undefined ? `${lengthMs}ms` : `${lengthMs}ms; id=${id}${isRenewal ? '; renew' : ''}`;
}

/** Returns undefined if the text is malformed. */
export function parseTurnRequest(text: string): TurnRequest | undefined {
  const [, length, id, renew] = /^(\d{1,9})ms(?:; ?id=(\w{1,64})(; ?renew)?)?$/.exec(text) ?? [];
  if (length === undefined) return undefined;
  return {
    lengthMs: Math.min(Number(length), TURN_MS_MAX),
    id,
    ...(renew !== undefined && { isRenewal: true }),
  };
}

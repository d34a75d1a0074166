/** Judges a script that adds counters to a total and deletes them, together with markers that nobody else writes. */
import type { Outcome } from '../key-check.ts';

export interface CollectionHistory {
  readonly script: Outcome;
  readonly increments: readonly Outcome[];
}

/** The values of one atomic read. */
export interface CollectionState {
  readonly total: string | null;
  readonly markers: readonly (string | null)[];
  readonly counters: readonly (string | null)[];
}

/** Describes how the state shows a part of the script, if it does. This holds at any moment. */
export function partialEffectIn({ total, markers }: CollectionState): string | undefined {
  const leftCount = markers.filter((marker) => marker !== null).length;
  if (leftCount === (total === null ? markers.length : 0)) return undefined;
  return `has the total ${total}, while ${leftCount} of ${markers.length} markers are left`;
}

/** Describes how the state after all calls contradicts their replies, if it does. */
export function flawIn(
  state: CollectionState,
  { script, increments }: CollectionHistory,
): string | undefined {
  const { total, counters } = state;
  if (script === (total === null ? 'acknowledged' : 'refused')) {
    return `has the total ${total}, although the script was ${script}`;
  }
  const sum = [total, ...counters].reduce((soFar, value) => soFar + Number(value), 0);
  const sumMin = increments.filter((outcome) => outcome === 'acknowledged').length;
  const sumMax = increments.filter((outcome) => outcome !== 'refused').length;
  if (sum < sumMin || sum > sumMax) return `counts ${sum} increments, expected ${sumMin} to ${sumMax}`;
  return partialEffectIn(state);
}

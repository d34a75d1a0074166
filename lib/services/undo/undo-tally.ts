/** Counts the outcomes of an undo, and keeps a few keys of each as samples. */
import { type ClockCorrections, withShownDeadline } from '../../protocol/clock-correction.ts';
import { isGatewaySetting } from '../../protocol/gateway-setting.ts';
import { isSequence, queueWarning } from '../../protocol/queue-warning.ts';
import { type StoredRow, formatDeadline } from '../../protocol/row.ts';
import {
  type SampledValue,
  UNDO_OUTCOMES,
  type UndoCounts,
  type UndoSample,
} from '../../protocol/undo-document.ts';
import { type Value, isBinary, valueDocumentOf } from '../../protocol/value.ts';
import type { KeyFacts, KeyOutcome } from './undo-decision.ts';

const CHANGING_OUTCOMES: ReadonlySet<KeyOutcome> = new Set(['restored', 'reverted', 'deleted']);
const SAMPLES_PER_OUTCOME = 5;
const SETTING_WARNINGS_MAX = 5;
const SAMPLE_CHARACTERS_MAX = 200;
/** So many bytes take 200 characters as base64. */
const SAMPLE_BYTES_MAX = 150;

export class UndoTally {
  readonly #counts = { restored: 0, reverted: 0, deleted: 0, unchanged: 0, expired: 0, kept: 0 };
  readonly #samples: UndoSample[] = [];
  readonly #corrections: ClockCorrections;
  readonly #settingWarnings: string[] = [];
  #locksKept = 0;
  /** The lists and streams that change: how many, and the first of them. */
  #sequences: { count: number; readonly key: string } | undefined;

  constructor(corrections: ClockCorrections) {
    this.#corrections = corrections;
  }

  get locksKept(): number {
    return this.#locksKept;
  }

  get warnings(): readonly string[] {
    const queues = this.#sequences && queueWarning(this.#sequences.count, this.#sequences.key);
    return queues === undefined ? [...this.#settingWarnings] : [queues, ...this.#settingWarnings];
  }

  get counts(): UndoCounts {
    return { ...this.#counts };
  }

  get samples(): readonly UndoSample[] {
    return UNDO_OUTCOMES.flatMap((outcome) => this.#samples.filter((sample) => sample.outcome === outcome));
  }

  count(decided: KeyOutcome, { key, current, old }: Pick<KeyFacts, 'key' | 'current' | 'old'>): void {
    if (decided === 'lock') this.#locksKept += 1;
    const outcome = decided === 'lock' ? 'kept' : decided;
    this.#counts[outcome] += 1;
    if (CHANGING_OUTCOMES.has(outcome) && (isSequence(current?.value) || isSequence(old?.value))) {
      (this.#sequences ??= { count: 0, key }).count += 1;
    }
    const changesSetting = CHANGING_OUTCOMES.has(outcome) && isGatewaySetting(key);
    if (changesSetting && this.#settingWarnings.length < SETTING_WARNINGS_MAX) {
      this.#settingWarnings.push(settingWarning(key, current, outcome === 'deleted' ? null : old));
    }
    if (outcome === 'unchanged' || this.#counts[outcome] > SAMPLES_PER_OUTCOME) return;
    const shown = (row: StoredRow): SampledValue => sampled(withShownDeadline(this.#corrections, row));
    this.#samples.push({ key, outcome, current: current && shown(current), old: old && shown(old) });
  }
}

function settingWarning(key: string, current: StoredRow | null, next: StoredRow | null): string {
  const [from, to] = [current, next].map((row) => JSON.stringify(String(beginningOf(row?.value ?? ''))));
  return (
    `this changes the Redis gateways' notify-keyspace-events from ${from} to ${to} (the key ${JSON.stringify(key)}), ` +
    `so subscribers may get other events, or none. To keep it, send a gateway CONFIG SET notify-keyspace-events ${from} afterwards`
  );
}

function sampled({ value, expiresAtMs }: StoredRow): SampledValue {
  const beginning = beginningOf(value);
  return {
    ...valueDocumentOf(beginning),
    ...(beginning.length < value.length && { isTruncated: true }),
    ...(expiresAtMs !== null && { expires: formatDeadline(expiresAtMs) }),
  };
}

function beginningOf(value: Value): Value {
  if (isBinary(value)) return value.subarray(0, SAMPLE_BYTES_MAX);
  // Cut between characters, of which some take two code units.
  return Array.from(value.slice(0, 2 * SAMPLE_CHARACTERS_MAX))
    .slice(0, SAMPLE_CHARACTERS_MAX)
    .join('');
}

/** Pure functions that put the reports of an undo into words. */
import { counted } from '../../base/counted.ts';
import type { UndoKeys } from '../../client/admin/past-calls.ts';
import { LOCK_PREFIX } from '../../protocol/lock-prefix.ts';
import {
  type RangeChange,
  type SampledValue,
  type UndoOutcome,
  type UndoProgress,
  type UndoReport,
  type UndoSample,
  changedCount,
} from '../../protocol/undo-document.ts';
import { leadingHex, previewValue } from '../terminal/describe-value.ts';
import { localTime } from '../terminal/local-time.ts';

type ShownOutcome = Exclude<UndoOutcome, 'unchanged'>;

/** The words for each outcome: in a preview, after the undo, and the reason for both. */
const WORDS: Readonly<Record<ShownOutcome, { plan: string; done: string; reason: string }>> = {
  restored: { plan: 'bring back', done: 'brought back', reason: 'deleted since then' },
  reverted: { plan: 'change back', done: 'changed back', reason: 'overwritten since then' },
  deleted: { plan: 'delete', done: 'deleted', reason: 'created since then, or the old value has expired' },
  expired: { plan: 'leave out', done: 'left out', reason: 'the old value has expired' },
  kept: { plan: 'keep', done: 'kept', reason: 'written later' },
};

const SHOWN_OUTCOMES = Object.keys(WORDS) as readonly ShownOutcome[];

export const SAMPLE_HEADING: readonly string[] = ['for example', 'undo will', 'value now', 'value then'];

export function describeKeys(keys: UndoKeys): string {
  if ('key' in keys) return `the key ${JSON.stringify(keys.key)}`;
  if ('all' in keys) return 'all keys';
  const limits = Object.entries({ 'that begin with': keys.prefix, from: keys.from, before: keys.before })
    .filter(([, key]) => key !== undefined)
    .map(([words, key]) => `${words} ${JSON.stringify(key)}`);
  return `the keys ${limits.join(', ')}`;
}

export function describeTarget({ to, toTime }: UndoReport): string {
  return toTime === null ? `position ${to}` : `${localTime(toTime)} (position ${to})`;
}

/** Returns one line for each outcome that occurs, such as `  12 to bring back (deleted since then)`. */
export function countLines({ counts, locksKept = 0, isDryRun }: UndoReport): readonly string[] {
  const withoutLocks = { ...counts, kept: counts.kept - locksKept };
  const rows = [
    ...SHOWN_OUTCOMES.map((outcome) => ({ ...WORDS[outcome], count: withoutLocks[outcome] })),
    { ...WORDS.kept, reason: `locks; only --key or --prefix ${LOCK_PREFIX} changes them`, count: locksKept },
  ].filter(({ count }) => count > 0);
  const width = Math.max(0, ...rows.map(({ count }) => String(count).length));
  return rows.map(
    ({ count, plan, done, reason }) =>
      `  ${String(count).padStart(width)} ${isDryRun ? `to ${plan}` : done} (${reason})`,
  );
}

export function describeChange({ type, count, key, time, positionBefore }: RangeChange): string {
  const keys = `${JSON.stringify(key)}${count > 1 ? ` and ${count - 1} more` : ''}`;
  return `  ${localTime(time)}  ${type === 'set' ? 'set' : 'deleted'} ${keys} (--to ${positionBefore})`;
}

export function sampleRows(samples: readonly UndoSample[]): readonly (readonly string[])[] {
  return SHOWN_OUTCOMES.flatMap((outcome) =>
    samples
      .filter((sample) => sample.outcome === outcome)
      .map(({ key, current, old }) => [key, WORDS[outcome].plan, describeValue(current), describeValue(old)]),
  );
}

/** @param total the number of keys to change, if a preview has counted them. */
export function describeProgress(progress: UndoProgress, total: number | undefined): string {
  const { phase, isDryRun, operationsRead, keysFound, counts } = progress;
  if (phase === 'reading' || isDryRun) {
    return `reading the log: ${counted(operationsRead, 'operation')}, ${counted(keysFound, 'key')} found`;
  }
  const changed = changedCount(counts);
  return `writing: ${total === undefined ? counted(changed, 'key') : `${changed} of ${counted(total, 'key')}`}`;
}

function describeValue(sampled: SampledValue | null): string {
  if (sampled === null) return '(no key)';
  const { value, base64, isTruncated, expires } = sampled;
  // A sample may hold only the beginning of a binary value, so its size is not known.
  const shown =
    base64 === undefined
      ? `${previewValue(value)}${isTruncated === true ? '…' : ''}`
      : `(binary: ${leadingHex(Buffer.from(base64, 'base64'))})`;
  return expires === undefined ? shown : `${shown} (expires ${localTime(expires)})`;
}

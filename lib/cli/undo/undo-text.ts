/** Pure functions that put the reports of an undo into words. */
import { counted } from '../../base/counted.ts';
import type { UndoKeys } from '../../client/admin/past-calls.ts';
import type {
  SampledValue,
  UndoCounts,
  UndoOutcome,
  UndoProgress,
  UndoReport,
  UndoSample,
} from '../../protocol/undo-document.ts';
import { leadingHex } from '../terminal/describe-value.ts';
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

/** Returns the number of keys that an undo writes. */
export function changedCount({ restored, reverted, deleted }: UndoCounts): number {
  return restored + reverted + deleted;
}

export function describeKeys(keys: UndoKeys): string {
  if ('key' in keys) return `the key ${JSON.stringify(keys.key)}`;
  return 'prefix' in keys ? `the keys that begin with ${JSON.stringify(keys.prefix)}` : 'all keys';
}

export function describeTarget({ to, toTime }: UndoReport): string {
  return toTime === null ? `position ${to}` : `${localTime(toTime)} (position ${to})`;
}

/** Returns one line for each outcome that occurs, such as `  12 to bring back (deleted since then)`. */
export function countLines({ counts, isDryRun }: UndoReport): readonly string[] {
  const outcomes = SHOWN_OUTCOMES.filter((outcome) => counts[outcome] > 0);
  const width = Math.max(0, ...outcomes.map((outcome) => String(counts[outcome]).length));
  return outcomes.map((outcome) => {
    const { plan, done, reason } = WORDS[outcome];
    return `  ${String(counts[outcome]).padStart(width)} ${isDryRun ? `to ${plan}` : done} (${reason})`;
  });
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
      ? `${value}${isTruncated === true ? '…' : ''}`
      : `(binary: ${leadingHex(Buffer.from(base64, 'base64'))})`;
  return expires === undefined ? shown : `${shown} (expires ${localTime(expires)})`;
}

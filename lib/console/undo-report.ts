/** Shows what an undo would do or has done: its counts, and some of its keys. */
import { collectionPreview } from '../redis/protocol/collection-preview.ts';
import {
  type SampledValue,
  UNDO_OUTCOMES,
  type UndoDone,
  type UndoOutcome,
} from '../protocol/undo-document.ts';
import { digits, localTime } from './formats.ts';
import { byId, code, element, fillTable } from './page.ts';

const OUTCOMES: Readonly<Record<UndoOutcome, { plan: string; done: string; className: string }>> = {
  restored: { plan: 'to bring back', done: 'brought back', className: 'good' },
  reverted: { plan: 'to change back', done: 'changed back', className: 'first' },
  deleted: { plan: 'to delete', done: 'deleted', className: 'bad' },
  unchanged: { plan: 'already as then', done: 'already as then', className: '' },
  expired: { plan: 'to leave expired', done: 'left expired', className: '' },
  kept: {
    plan: 'to keep (written later, or a lock)',
    done: 'kept (written later, or a lock)',
    className: '',
  },
};

export function showUndoReport({ counts, samples, isDryRun }: UndoDone): void {
  const labelOf = (outcome: UndoOutcome): HTMLElement => {
    const { plan, done, className } = OUTCOMES[outcome];
    return element('span', { className }, isDryRun ? plan : done);
  };
  byId('ul', 'undo-counts').replaceChildren(
    ...UNDO_OUTCOMES.filter((outcome) => counts[outcome] > 0).map((outcome) =>
      element('li', {}, element('strong', {}, digits(counts[outcome])), ' ', labelOf(outcome)),
    ),
  );
  fillTable(
    'undo-samples',
    samples.map(({ key, outcome, current, old }) => [
      code(key),
      labelOf(outcome),
      element(
        'div',
        { className: 'values' },
        element('small', {}, isDryRun ? 'now' : 'was'),
        sampleOf(current),
        element('small', {}, 'then'),
        sampleOf(old),
      ),
    ]),
  );
}

export function clearUndoReport(): void {
  byId('ul', 'undo-counts').replaceChildren();
  fillTable('undo-samples', []);
}

function sampleOf(sampled: SampledValue | null): Node {
  if (sampled === null) return element('em', {}, 'no key');
  const { value, isTruncated, expires } = sampled;
  const text = value && (collectionPreview(value) ?? value);
  return element(
    'span',
    {},
    text === undefined ? element('em', {}, 'binary') : code(isTruncated ? `${text}…` : text),
    expires === undefined ? '' : element('small', {}, ` until ${localTime(expires)}`),
  );
}

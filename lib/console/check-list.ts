import { readableDuration } from '../base/readable-units.ts';
import type { Check } from '../protocol/check-document.ts';
import { byId, element, say } from './page.ts';

const TONES = { ok: 'good', failed: 'bad', unknown: '' } as const;

/** Shows the checks of the node that served the page. The list opens by itself when a check begins to fail. */
export function showChecks(checks: readonly Check[]): void {
  const list = byId('details', 'checks');
  const summary = byId('summary', 'checks-summary');
  const heldCount = checks.filter(({ verdict }) => verdict === 'ok').length;
  const isFailing = checks.some(({ verdict }) => verdict === 'failed');
  list.hidden = checks.length === 0;
  if (isFailing && summary.className !== 'bad') list.open = true;
  // The summary is never green, because a check may fail on another node.
  say(summary, `${heldCount} of ${checks.length} checks hold on this node`, isFailing ? 'bad' : '');
  showRows(checks.toSorted((one, other) => Number(one.verdict === 'ok') - Number(other.verdict === 'ok')));
}

/** Rows are reused, so that a selected remedy stays selected. */
function showRows(checks: readonly Check[]): void {
  const body = byId('tbody', 'check-rows');
  if (body.rows.length !== checks.length) {
    body.replaceChildren(
      ...checks.map(() => element('tr', {}, element('td', {}), element('td', {}), element('td', {}))),
    );
  }
  for (const [index, { name, verdict, ageMs, cause, remedy }] of checks.entries()) {
    const { cells } = body.rows[index]!;
    const finding = cause === null ? verdict : `${verdict}: ${cause}`;
    say(cells[0]!, name);
    say(cells[1]!, remedy === null ? finding : `${finding}\nRemedy: ${remedy}`, TONES[verdict]);
    say(cells[2]!, ageMs === null ? '–' : readableDuration(ageMs));
  }
}

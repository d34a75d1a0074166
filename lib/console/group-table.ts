/** Shows the consumer groups of a stream. */
import type { GroupSummary, MemberText } from '../redis/protocol/collection-document.ts';
import { readableText } from '../redis/protocol/member-text.ts';
import { digits } from './formats.ts';
import { element, visible } from './page.ts';

const COLUMNS = ['Group', 'Consumers', 'Pending', 'Lag'];
const NAME_LENGTH_MAX = 60;

export function groupTable(groups: readonly GroupSummary[]): HTMLElement {
  return element(
    'table',
    { ariaLabel: 'Consumer groups' },
    element('thead', {}, element('tr', {}, ...COLUMNS.map((name) => element('th', {}, name)))),
    element('tbody', {}, ...groups.map(rowOf)),
  );
}

function rowOf({ name, consumers, consumerCount, pendingCount, lag }: GroupSummary): HTMLElement {
  const restCount = consumerCount - consumers.length;
  const names = consumers.map(nameOf).join(', ') + (restCount > 0 ? ` and ${digits(restCount)} more` : '');
  const cells = [nameOf(name), consumerCount === 0 ? 'none' : names, digits(pendingCount), digits(lag)];
  return element('tr', {}, ...cells.map((text) => element('td', {}, text)));
}

function nameOf(name: MemberText): string {
  return visible(readableText(name, NAME_LENGTH_MAX));
}

import { readableBytes } from '../base/readable-units.ts';
import { isPageKey, splitPageKey } from '../protocol/pages.ts';
import { type CallPhases, type Caller, type TrafficDocument, sumKeys } from '../protocol/traffic-document.ts';
import type { Access } from './access.ts';
import { digits, localTime } from './formats.ts';
import { byId, element, fillTable, say, visible, withBar } from './page.ts';
import { TaskDialog } from './task-dialog.ts';

const ROWS_MAX = 10;
const TIMEOUT_MS = 10_000;
const PHASES = ['upload', 'recall', 'queue', 'disk', 'replica', 'primary'] as const;

/** Shows this node's busiest clients and keys, and its slow calls. */
export class TrafficView {
  readonly #access: Access;
  readonly #dialog: TaskDialog;
  readonly #tables = byId('div', 'traffic-tables');

  constructor(access: Access) {
    this.#access = access;
    this.#dialog = new TaskDialog(access, 'traffic');
  }

  open(): Promise<void> {
    this.#tables.hidden = true;
    this.#dialog.open();
    return this.#dialog.run((signal) => this.#load(signal), 'Loading …');
  }

  /** Updates the open dialog, unless new rows would take the focus or a selection from the user. */
  follow(): void {
    const isInUse = this.#tables.contains(document.activeElement) || getSelection()?.isCollapsed === false;
    if (this.#dialog.isOpen && !this.#dialog.isBusy && !isInUse) {
      void this.#dialog.run((signal) => this.#load(signal));
    }
  }

  async #load(signal: AbortSignal): Promise<void> {
    const traffic = await this.#access.document<TrafficDocument>('/traffic', { signal, totalMs: TIMEOUT_MS });
    this.#showBusiest(traffic);
    this.#showSlowCalls(traffic);
    this.#tables.hidden = false;
    say(this.#dialog.note, '');
  }

  #showBusiest({ clients, keys, windowMs }: TrafficDocument): void {
    const calls = clients.reduce((sum, client) => sum + client.calls, 0);
    say(
      byId('p', 'traffic-window'),
      `${clients.length === 0 ? 'No calls' : 'Calls'} in the last ${Math.ceil(windowMs / 1_000)} s. On a busy node, the counts of keys are estimates.`,
    );
    fillTable(
      'busy-clients',
      clients
        .slice(0, ROWS_MAX)
        .map((client) => [
          withBar(nameOf(client), client.calls, calls),
          digits(client.calls),
          element('span', { className: client.refusals > 0 ? 'bad' : '' }, digits(client.refusals)),
          readableBytes(client.receivedBytes),
          readableBytes(client.sentBytes),
        ]),
    );
    fillTable(
      'busy-keys',
      sumKeys(keys.map((counts) => ({ ...counts, key: ownerOf(counts.key) })))
        .slice(0, ROWS_MAX)
        .map(({ key, reads, writes }) => [this.#dialog.linkTo(key), digits(reads), digits(writes)]),
    );
  }

  #showSlowCalls({ slowCalls, slowCallMs }: TrafficDocument): void {
    const limit = `${digits(slowCallMs)} ms`;
    say(
      byId('p', 'slow-limit'),
      slowCalls.length === 0 ? `No call has taken ${limit} or longer.` : `A call is slow from ${limit} on.`,
    );
    fillTable(
      'slow-calls',
      slowCalls.map((slow) => [
        element(
          'span',
          {},
          `${visible(slow.call)} `,
          slow.key === null ? '' : this.#dialog.linkTo(ownerOf(slow.key)),
          outcomeOf(slow.status),
        ),
        element('span', {}, `${digits(slow.durationMs)} ms `, element('small', {}, phasesOf(slow.phases))),
        nameOf(slow),
        localTime(slow.time),
      ]),
    );
  }
}

/** A page of a large collection counts as that collection. */
function ownerOf(key: string): string {
  return isPageKey(key) ? splitPageKey(key).rootKey : key;
}

function nameOf({ token, address }: Caller): HTMLElement {
  return element(
    'span',
    {},
    token === null ? 'no token ' : `${visible(token)} `,
    element('small', {}, address ?? 'other addresses'),
  );
}

function outcomeOf(status: number | null): Node | string {
  if (status === 200) return '';
  return element('small', { className: 'bad' }, status === null ? ' the client left' : ` status ${status}`);
}

/** Names the phases that took time, longest first. */
function phasesOf(phases: CallPhases): string {
  return PHASES.map((name) => ({ name, ms: phases[`${name}Ms`] ?? 0 }))
    .filter(({ ms }) => ms >= 1)
    .sort((one, other) => other.ms - one.ms)
    .map(({ name, ms }) => `${name} ${digits(ms)} ms`)
    .join(', ');
}

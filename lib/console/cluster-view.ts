import { describeBound } from '../protocol/eviction-bound.ts';
import { supports } from '../protocol/safeguards.ts';
import type { NodeStatus } from '../protocol/status-document.ts';
import type { Access, ShownStatus } from './access.ts';
import { archiveNoteOf } from './archive-note.ts';
import { Chart } from './chart.ts';
import { showChecks } from './check-list.ts';
import { type MemberRow, failoverReadinessOf, lagMsOf, memberRows, warningsOf } from './members.ts';
import { byId, element, say } from './page.ts';

/** Shows the cluster's members, lag and throughput. */
export class ClusterView {
  readonly #access: Access;
  readonly #load = new Chart(byId('div', 'load-chart'), [byId('span', 'reads'), byId('span', 'writes')]);
  readonly #lag = new Chart(byId('div', 'lag-chart'), [byId('span', 'lag')]);
  #last: NodeStatus | undefined;
  #members: readonly MemberRow[] = [];

  constructor(access: Access) {
    this.#access = access;
  }

  /** @returns the node's status, or undefined if the node did not send one. */
  async refresh(): Promise<ShownStatus | undefined> {
    const warnings = byId('p', 'trouble');
    const status = await this.#access.status().catch((error: unknown): undefined => {
      this.#access.report(warnings, error);
    });
    // The status for a limited token lacks the load and the archive, which cover the keys of other tokens.
    const whole = status === undefined || 'token' in status ? undefined : status;
    this.#load.add([rateOf('reads', whole, this.#last), rateOf('writes', whole, this.#last)]);
    this.#lag.add([status === undefined ? null : lagMsOf(status)]);
    // If the node that served the page does not respond, keep showing the last known members. The user can
    // then follow a link to another node.
    this.#showMembers(
      status === undefined
        ? this.#members.map((member) => ({ ...member, role: 'unknown', lag: '–', tone: '' }))
        : memberRows(status),
    );
    const checks = whole?.checks ?? [];
    showChecks(checks);
    const readiness = status !== undefined && supports(checks, 'failover') ? failoverReadinessOf(status) : '';
    // The page has only this node's checks, so it ticks nothing that also rests on another node.
    say(byId('p', 'failover'), readiness, '');
    const archive = archiveNoteOf(whole?.archive ?? null);
    const isProven = supports(checks, 'archive') && this.#members.length <= 1;
    say(byId('p', 'archive'), archive.text, archive.tone === 'good' && !isProven ? '' : archive.tone);
    say(byId('p', 'bounds'), (whole?.bounds ?? []).map(describeBound).join('\n'));
    this.#last = whole;
    if (status === undefined) return undefined;
    byId('figure', 'load').hidden = whole === undefined;
    byId('button', 'show-traffic').hidden = whole === undefined;
    document.title = `${status.name} · Shiplog`;
    say(byId('p', 'node'), headlineOf(status));
    say(warnings, warningsOf(status).join('\n'), 'bad');
    return status;
  }

  /**
   * Updates the members table. Rows are reused while the members stay the same, so a link keeps its focus.
   */
  #showMembers(members: readonly MemberRow[]): void {
    const body = byId('tbody', 'members');
    const namesOf = (rows: readonly MemberRow[]): string =>
      rows.map(({ name, url }) => `${name} ${url}`).join();
    if (namesOf(members) !== namesOf(this.#members)) {
      body.replaceChildren(
        ...members.map((member) =>
          element('tr', {}, element('td', {}, nameOf(member)), element('td', {}), element('td', {})),
        ),
      );
    }
    this.#members = members;
    for (const [index, { role, lag, tone }] of members.entries()) {
      const { cells } = body.rows[index]!;
      say(cells[1]!, role);
      say(cells[2]!, lag, tone);
    }
  }
}

function headlineOf(status: ShownStatus): string {
  const parts = [status.name, `position ${status.positions.visible}`, `version ${status.version}`];
  if ('token' in status && status.token.name !== null) parts.push(`token ${status.token.name}`);
  return parts.join(' · ');
}

function nameOf({ name, url, isOwn }: MemberRow): Node | string {
  if (isOwn) return `${name} (here)`;
  return url === '' ? name : element('a', { href: url }, name);
}

/**
 * Returns a counter's rate per second, or null if the node was unreachable or restarted between the samples.
 */
function rateOf(
  name: keyof NodeStatus['counts'],
  now: NodeStatus | undefined,
  before: NodeStatus | undefined,
): number | null {
  if (
    now === undefined ||
    before === undefined ||
    now.uptimeMs <= before.uptimeMs ||
    now.counts[name] < before.counts[name]
  ) {
    return null;
  }
  return (1_000 * (now.counts[name] - before.counts[name])) / (now.uptimeMs - before.uptimeMs);
}

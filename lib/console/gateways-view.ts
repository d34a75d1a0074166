import {
  GATEWAYS_ROUTE,
  type GatewayReport,
  type GatewaysDocument,
  type HitCounts,
} from '../redis/protocol/gateway-document.ts';
import type { Access } from './access.ts';
import { amount, digits } from './formats.ts';
import { byId, element, fillTable, say, visible } from './page.ts';
import type { RedisSites } from './redis-sites.ts';

const TIMEOUT_MS = 3_000;

/** Shows the gateways that use this node, and tells `sites` their prefixes. */
export class GatewaysView {
  readonly #access: Access;
  readonly #sites: RedisSites;

  constructor(access: Access, sites: RedisSites) {
    this.#access = access;
    this.#sites = sites;
  }

  async refresh(): Promise<void> {
    const note = byId('p', 'gateways-note');
    try {
      const { gateways } = await this.#access.document<GatewaysDocument>(GATEWAYS_ROUTE, {
        totalMs: TIMEOUT_MS,
      });
      for (const { prefix } of gateways) this.#sites.prefixes.add(prefix);
      const sorted = gateways.toSorted((one, other) => one.name.localeCompare(other.name));
      fillTable('gateways', sorted.map(rowOf));
      // The panel stays when the last gateway is gone, so that the operator notices.
      if (gateways.length > 0) byId('section', 'gateways-panel').hidden = false;
      if (gateways.length > 0) say(note, '');
      else say(note, 'No gateway is connected to this node.', 'bad');
    } catch (error) {
      fillTable('gateways', []);
      this.#access.report(note, error);
    }
  }
}

function rowOf(report: GatewayReport): readonly (Node | string)[] {
  const { name, prefix, connections, commands, windowMs, keyspace, nearCache } = report;
  const details = element('small', {}, `${visible(prefix)} · ${amount(connections, 'client')}`);
  const rate = (1_000 * commands) / Math.max(1, windowMs);
  return [
    element('div', {}, visible(name), details),
    rate > 0 && rate < 1 ? '< 1' : digits(rate),
    rateOf(keyspace),
    nearCache === null ? 'off' : rateOf(nearCache),
  ];
}

function rateOf({ hits, misses }: HitCounts): string {
  return hits + misses === 0 ? '–' : `${Math.floor((100 * hits) / (hits + misses))}%`;
}

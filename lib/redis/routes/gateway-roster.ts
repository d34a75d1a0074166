import { type GatewayReport, REPORT_INTERVAL_MS } from '../protocol/gateway-document.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Grant } from '../../http/access/grant.ts';

interface Entry {
  readonly report: GatewayReport;
  readonly grant: Grant;
  readonly heardMs: number;
}

/** A gateway that has missed three reports counts as gone. */
const SILENCE_MS_MAX = 3.5 * REPORT_INTERVAL_MS;
/** Each token has its own bound, so that it can't crowd out the gateways of another. */
const GATEWAYS_PER_TOKEN_MAX = 256;

/** Keeps the latest report of each gateway that uses this node. */
export class GatewayRoster {
  readonly #clock: Clock;
  /** The entries by the namespace of their token, and then by the id of their gateway. */
  readonly #byToken = new Map<string, Map<string, Entry>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  note(report: GatewayReport, grant: Grant): void {
    const entries = this.#byToken.get(grant.namespace) ?? new Map<string, Entry>();
    this.#byToken.set(grant.namespace, entries);
    entries.delete(report.id);
    entries.set(report.id, { report, grant, heardMs: this.#clock.monotonicMs() });
    if (entries.size > GATEWAYS_PER_TOKEN_MAX) entries.delete(entries.keys().next().value!);
  }

  /** A report sums up all databases of its gateway, so the reader has to cover each key that the gateway may use. */
  shownTo(reader: Grant): readonly GatewayReport[] {
    const sinceMs = this.#clock.monotonicMs() - SILENCE_MS_MAX;
    return [...this.#byToken.values()]
      .flatMap((entries) => [...entries.values()])
      .filter(({ heardMs }) => heardMs >= sinceMs)
      .filter(({ report, grant }) => reader.covers(report.prefix) || reader.includes(grant))
      .map(({ report }) => report);
  }
}

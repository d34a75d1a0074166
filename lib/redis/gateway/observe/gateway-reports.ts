/** Sends each node this gateway's statistics for the last minute, every few seconds, for the web console. */
import { GatewayClient } from '../../client/gateway-client.ts';
import type { ConnectOptions } from '../../../client/index.ts';
import type { Clock } from '../../../env/time/clock.ts';
import { setPauseTimer } from '../../../env/time/ticks.ts';
import { type GatewayReport, type HitCounts, REPORT_INTERVAL_MS } from '../../protocol/gateway-document.ts';
import type { GatewayFigures } from './gateway-stats.ts';

export interface ReportDependencies extends Pick<GatewayReport, 'id' | 'name' | 'prefix'> {
  readonly clock: Clock;
  readonly figures: () => GatewayFigures;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

interface Recipient {
  readonly client: GatewayClient;
  dueMs: number;
}

/** The counts since the gateway's start. */
interface Totals {
  readonly uptimeMs: number;
  readonly commands: number;
  readonly keyspace: HitCounts;
  readonly nearCache: HitCounts;
}

const WINDOW_MS = 60_000;
/** The pause after a node rejects a report. The cause, such as a proxy, usually persists. */
const REFUSED_MS = 60_000;
const NO_HITS: HitCounts = { hits: 0, misses: 0 };

export class GatewayReports {
  readonly #dependencies: ReportDependencies;
  #recipients: readonly Recipient[] = [];
  /** Snapshots of the counters, one for each report of the last `WINDOW_MS`, oldest first. */
  readonly #totals: Totals[] = [{ uptimeMs: 0, commands: 0, keyspace: NO_HITS, nearCache: NO_HITS }];

  constructor(dependencies: ReportDependencies) {
    this.#dependencies = dependencies;
  }

  /**
   * Sets the nodes to report to. Each gets its own client, because a multi-node client would reach only one.
   */
  useNodes(urls: readonly string[], access: ConnectOptions | undefined): void {
    this.#recipients = urls.map((url) => ({
      client: new GatewayClient([url], { ...access, nodeSockets: true }),
      dueMs: -Infinity,
    }));
  }

  /** Reports now, and then periodically until the gateway closes. */
  start(): void {
    const { clock, closed } = this.#dependencies;
    if (closed.aborted) return;
    const report = this.#nextReport();
    for (const recipient of this.#recipients) {
      if (recipient.dueMs <= clock.monotonicMs()) void this.#send(report, recipient);
    }
    setPauseTimer(clock, REPORT_INTERVAL_MS, () => this.start());
  }

  #nextReport(): GatewayReport {
    const { id, name, prefix } = this.#dependencies;
    const { uptimeMs, connections, commands, hits, misses, nearCache } = this.#dependencies.figures();
    const calls = commands.values().reduce((sum, command) => sum + command.calls, 0);
    const now = { uptimeMs, commands: calls, keyspace: { hits, misses }, nearCache };
    this.#totals.push(now);
    while (this.#totals[1]!.uptimeMs <= uptimeMs - WINDOW_MS) this.#totals.shift();
    const before = this.#totals[0]!;
    return {
      id,
      name,
      prefix,
      connections,
      windowMs: Math.round(uptimeMs - before.uptimeMs),
      commands: now.commands - before.commands,
      keyspace: hitsSince(before.keyspace, now.keyspace),
      nearCache: nearCache.refusal === undefined ? hitsSince(before.nearCache, now.nearCache) : null,
    };
  }

  /** Failures are not logged: they affect only the console, and the circuit breakers log outages. */
  async #send(report: GatewayReport, recipient: Recipient): Promise<void> {
    const { clock, closed } = this.#dependencies;
    const isRefused = await recipient.client.report(report, closed).then(
      (isTaken) => !isTaken,
      () => false,
    );
    if (isRefused) recipient.dueMs = clock.monotonicMs() + REFUSED_MS;
  }
}

function hitsSince(before: HitCounts, now: HitCounts): HitCounts {
  return { hits: now.hits - before.hits, misses: now.misses - before.misses };
}

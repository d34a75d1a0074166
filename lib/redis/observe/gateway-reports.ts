/** Tells each node every few seconds that this gateway is there, and how its last minute went. The console shows that. */
import { BorrowingClient } from '../../client/borrowing-client.ts';
import type { ConnectOptions } from '../../client/index.ts';
import type { Clock } from '../../env/time/clock.ts';
import { setRestTimer } from '../../env/time/ticks.ts';
import { type GatewayReport, type HitCounts, REPORT_INTERVAL_MS } from '../../protocol/gateway-document.ts';
import type { GatewayFigures } from './gateway-stats.ts';

export interface ReportParts extends Pick<GatewayReport, 'id' | 'name' | 'prefix'> {
  readonly clock: Clock;
  readonly figures: () => GatewayFigures;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

interface Recipient {
  readonly client: BorrowingClient;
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
/** An older node or a proxy refuses reports. It gets the next one after this time. */
const REFUSED_MS = 60_000;
const NO_HITS: HitCounts = { hits: 0, misses: 0 };

export class GatewayReports {
  readonly #parts: ReportParts;
  #recipients: readonly Recipient[] = [];
  /** The totals at the reports within the window, oldest first. */
  readonly #totals: Totals[] = [{ uptimeMs: 0, commands: 0, keyspace: NO_HITS, nearCache: NO_HITS }];

  constructor(parts: ReportParts) {
    this.#parts = parts;
  }

  /** Each node has its own client, because a client of several nodes would reach only one of them. */
  useNodes(urls: readonly string[], access: ConnectOptions | undefined): void {
    this.#recipients = urls.map((url) => ({
      client: new BorrowingClient([url], { ...access, nodeSockets: true }),
      dueMs: -Infinity,
    }));
  }

  /** Sends a report now, and further ones until the gateway closes. */
  start(): void {
    const { clock, closed } = this.#parts;
    if (closed.aborted) return;
    const report = this.#nextReport();
    for (const recipient of this.#recipients) {
      if (recipient.dueMs <= clock.monotonicMs()) void this.#send(report, recipient);
    }
    setRestTimer(clock, REPORT_INTERVAL_MS, () => this.start());
  }

  #nextReport(): GatewayReport {
    const { id, name, prefix } = this.#parts;
    const { uptimeMs, connections, commands, hits, misses, nearCache } = this.#parts.figures();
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

  /** A failure is not logged. It costs only a row in the console, and the circuit breakers tell of an outage. */
  async #send(report: GatewayReport, recipient: Recipient): Promise<void> {
    const { clock, closed } = this.#parts;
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

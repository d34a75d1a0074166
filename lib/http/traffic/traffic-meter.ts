/** Measures who calls this node, and with which keys. It keeps the last minute in slices, and totals by token. */
import {
  type CallCounts,
  type TrafficDocument,
  addCounts,
  noCalls,
  sumClients,
  sumKeys,
  type ClientTraffic,
} from '../../protocol/traffic-document.ts';
import type { Environment } from '../../env/environment.ts';
import { KeySample } from './key-sample.ts';

export interface TrafficSlice {
  readonly beganMs: number;
  readonly clients: ClientCounts;
  readonly keys: KeySample;
}

const SLICE_MS = 5_000;
const WINDOW_MS = 60_000;
const SHOWN_MAX = 100;
/** Further clients share one entry for each token. */
const CLIENTS_MAX = 1_000;

export class TrafficMeter {
  readonly #environment: Pick<Environment, 'clock' | 'random'>;
  readonly #startedMs: number;
  #current: TrafficSlice;
  #earlier: TrafficSlice[] = [];
  /** The counts of each token in all slices before the current one. */
  #totals = new Map<string | null, CallCounts>([[null, noCalls()]]);

  constructor(environment: Pick<Environment, 'clock' | 'random'>) {
    this.#environment = environment;
    this.#startedMs = environment.clock.monotonicMs();
    this.#current = this.#newSlice(this.#startedMs);
  }

  /** Returns the slice that counts at this monotonic time. Callers on the hot path have read the clock already. */
  sliceAt(nowMs: number): TrafficSlice {
    if (nowMs - this.#current.beganMs >= SLICE_MS) {
      this.#totals = this.totals();
      this.#earlier = this.#slicesOfWindow(nowMs);
      this.#current = this.#newSlice(nowMs);
    }
    return this.#current;
  }

  recent(): Pick<TrafficDocument, 'windowMs' | 'clients' | 'keys'> {
    const nowMs = this.#environment.clock.monotonicMs();
    const slices = this.#slicesOfWindow(nowMs);
    const fromMs = Math.min(slices[0]?.beganMs ?? nowMs, nowMs - WINDOW_MS);
    return {
      windowMs: Math.round(nowMs - Math.max(this.#startedMs, fromMs)),
      clients: sumClients(slices.flatMap(({ clients }) => clients.entries)).slice(0, SHOWN_MAX),
      keys: sumKeys(slices.flatMap(({ keys }) => keys.entries)).slice(0, SHOWN_MAX),
    };
  }

  /** Names the tokens that have totals. The totals of any other token are dropped. */
  setTokens(labels: readonly string[]): void {
    this.#totals = new Map([null, ...labels].map((label) => [label, this.#totals.get(label) ?? noCalls()]));
  }

  /** Returns the counts of each token since the start. */
  totals(): Map<string | null, CallCounts> {
    const totals = structuredClone(this.#totals);
    for (const client of this.#current.clients.entries) {
      const total = totals.get(client.token);
      if (total !== undefined) addCounts(total, client);
    }
    return totals;
  }

  #slicesOfWindow(nowMs: number): TrafficSlice[] {
    return [...this.#earlier, this.#current].filter(({ beganMs }) => beganMs + SLICE_MS > nowMs - WINDOW_MS);
  }

  #newSlice(beganMs: number): TrafficSlice {
    return { beganMs, clients: new ClientCounts(), keys: new KeySample(this.#environment.random) };
  }
}

/** A missing key and a failed condition are results, not refusals. */
export function isRefusal(status: number): boolean {
  return status >= 400 && status !== 404 && status !== 412;
}

/** Counts calls by token and address, in bounded memory. */
class ClientCounts {
  readonly entries: ClientTraffic[] = [];
  readonly #byToken = new Map<string | null, Map<string | null, ClientTraffic>>();

  /** Returns the counts of a client, for the caller to raise. */
  of(token: string | null, address: string | null): CallCounts {
    return this.#byToken.get(token)?.get(address) ?? this.#insert(token, address);
  }

  #insert(token: string | null, address: string | null): CallCounts {
    if (address !== null && this.entries.length >= CLIENTS_MAX) return this.of(token, null);
    const entry = { token, address, ...noCalls() };
    const byAddress = this.#byToken.get(token) ?? new Map<string | null, ClientTraffic>();
    this.#byToken.set(token, byAddress.set(address, entry));
    this.entries.push(entry);
    return entry;
  }
}

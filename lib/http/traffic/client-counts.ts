/** Counts calls by token and address, in bounded memory. */
import { type CallCounts, type ClientTraffic, noCalls } from '../../protocol/traffic-document.ts';

/** Further clients share one entry for each token. */
const CLIENTS_MAX = 1_000;

export class ClientCounts {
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

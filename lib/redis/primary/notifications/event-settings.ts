/** Tells the primary which gateway prefixes have keyspace notifications on. The others cost it nothing. */
import { isShiplogError } from '../../../base/errors.ts';
import type { ExtensionHost } from '../../../node/extension.ts';
import { EVENT_FLAGS_SUFFIX } from '../../../protocol/gateway-setting.ts';
import { DEFAULT_GATEWAY_PREFIX, EventFlags } from '../../protocol/event-flags.ts';

interface Notifying {
  readonly prefixes: readonly string[];
  /** Those that announce expired keys. */
  readonly expiryPrefixes: readonly string[];
}

const PREFIXES_MAX = 256;
/** CONFIG SET takes effect at once. A setting that arrives otherwise, as by an import, takes up to this long. */
const CACHED_MS = 1_000;

export class EventSettings {
  readonly #host: Pick<ExtensionHost, 'clock' | 'generation'>;
  /** A node learns of other prefixes from their gateways' reports. The latest comes last. */
  readonly #known = new Set([DEFAULT_GATEWAY_PREFIX]);
  #notifying: Notifying = { prefixes: [], expiryPrefixes: [] };
  #cachedUntilMs = -Infinity;

  constructor(host: Pick<ExtensionHost, 'clock' | 'generation'>) {
    this.#host = host;
  }

  get notifying(): Notifying {
    const nowMs = this.#host.clock.monotonicMs();
    if (nowMs < this.#cachedUntilMs) return this.#notifying;
    this.#cachedUntilMs = nowMs + CACHED_MS;
    const prefixes = [...this.#known].filter((prefix) => this.#flagsOf(prefix).sends());
    const expiryPrefixes = prefixes.filter((prefix) => this.#flagsOf(prefix).sends('x'));
    return (this.#notifying = { prefixes, expiryPrefixes });
  }

  /** Notes that a prefix is in use, and that its setting may have changed. */
  notePrefix(prefix: string): void {
    this.#known.delete(prefix);
    this.#known.add(prefix);
    if (this.#known.size > PREFIXES_MAX) this.#known.delete(this.#known.values().next().value!);
    this.#cachedUntilMs = -Infinity;
  }

  #flagsOf(prefix: string): EventFlags {
    try {
      return EventFlags.stored(
        this.#host.generation.engine?.table.storedRow(prefix + EVENT_FLAGS_SUFFIX)?.value,
      );
    } catch (error) {
      // Damage at this key must not fail the writes of others.
      if (isShiplogError(error)) return EventFlags.NONE;
      throw error;
    }
  }
}

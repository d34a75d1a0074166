/**
 * One site's prefix may lie within a database of another: `sites/42/` is database 42 of `sites/`. A gateway whose
 * prefix could do so stores a *mark*, and a flush spares the keys of a marked site. The mark is an ordinary key, so it
 * protects a site whose gateways are down, and survives a failover or a restore.
 */
import { messageOf } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { type CallOptions, isShiplogError } from '../../../client/index.ts';
import { setPauseTimer } from '../../../env/time/ticks.ts';
import type { Clock } from '../../../env/time/clock.ts';
import { SITE_MARK_SUFFIX } from '../../../protocol/gateway-setting.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Cluster } from './cluster.ts';
import { isDatabaseName } from './databases.ts';

export interface SiteMarksDependencies {
  readonly cluster: Cluster;
  readonly clock: Clock;
  readonly warn: (message: string) => void;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

const MARK = 'Redis gateways use this prefix. A flush by another site spares it while this key exists.';
/** The folders that a gateway keeps beside its databases. */
const OTHER_FOLDERS = ['channels', 'cursors'];
/** An operator may delete the mark together with the site's keys, or move the gateway to another cluster. */
const CHECK_INTERVAL_MS = 10_000;
const RETRY_MS = 1_000;
const DIGITS_MAX = String(GATEWAY_LIMITS.databaseCount).length;

export class SiteMarks {
  readonly #prefix: string;
  readonly #dependencies: SiteMarksDependencies;

  constructor(gatewayPrefix: string, dependencies: SiteMarksDependencies) {
    this.#prefix = gatewayPrefix;
    this.#dependencies = dependencies;
  }

  /** Stores this site's mark if it needs one, and keeps it there. Resolves after the first attempt. */
  async keepOwn(): Promise<void> {
    const { cluster, clock, warn, closed } = this.#dependencies;
    if (outerSitesOf(this.#prefix).length === 0 || closed.aborted) return;
    const key = this.#prefix + SITE_MARK_SUFFIX;
    const options = { timeout: '3s', signal: closed };
    let pauseMs = CHECK_INTERVAL_MS;
    try {
      const [mark] = await cluster.read((client) => client.versions([key], options));
      if (mark === undefined) await cluster.set(key, MARK, undefined, options);
    } catch (error) {
      // The circuit breakers log outages.
      if (!isForbidden(error)) pauseMs = RETRY_MS;
      else {
        warn(
          `nothing keeps another site's flush from deleting the keys under ${this.#prefix}: ${messageOf(error)}`,
        );
      }
    }
    setPauseTimer(clock, pauseMs, () => void this.keepOwn());
  }

  /** Returns those of the keys under `flushedPrefix` that belong to no marked site within it. */
  async ownKeys(
    keys: readonly string[],
    flushedPrefix: string,
    options: CallOptions,
  ): Promise<readonly string[]> {
    const innerSitesOf = (key: string): string[] => sitesFitting(key, this.#prefix.length + 1);
    const candidates = new Set(innerSitesOf(flushedPrefix));
    for (const key of keys) {
      // Most keys have no slash of their own, and so fit the same sites as the prefix.
      if (!key.includes('/', flushedPrefix.length) && !key.endsWith(SITE_MARK_SUFFIX)) continue;
      for (const prefix of innerSitesOf(key)) candidates.add(prefix);
    }
    const { inside = [], outside = [] } = Object.groupBy(candidates, (prefix) =>
      prefix.startsWith(flushedPrefix) ? 'inside' : 'outside',
    );
    // Database 42 of `sites/` is also database 2 of `sites/4`, whose mark this gateway's token need not cover.
    const markedOutside = await this.#marked(outside, options).catch((error: unknown) => {
      if (!isForbidden(error)) throw error;
      return [];
    });
    const marked = new Set([...markedOutside, ...(await this.#marked(inside, options))]);
    if (marked.size === 0) return keys;
    for (const prefix of marked) {
      this.#dependencies.warn(
        `a flush has spared the keys under ${prefix}, which another site's gateways use`,
      );
    }
    return keys.filter((key) => !innerSitesOf(key).some((prefix) => marked.has(prefix)));
  }

  async #marked(prefixes: readonly string[], options: CallOptions): Promise<string[]> {
    const possible = prefixes.filter(
      (prefix) => Buffer.byteLength(prefix + SITE_MARK_SUFFIX) <= LIMITS.keyBytesMax,
    );
    const marked = [];
    for (let start = 0; start < possible.length; start += LIMITS.readKeysMax) {
      const part = possible.slice(start, start + LIMITS.readKeysMax);
      const keys = part.map((prefix) => prefix + SITE_MARK_SUFFIX);
      const marks = await this.#dependencies.cluster.read((client) => client.versions(keys, options));
      marked.push(...part.filter((_, index) => marks[index] !== undefined));
    }
    return marked;
  }
}

/** Returns the prefixes of the sites, real or not, among whose keys those of this site lie. */
export function outerSitesOf(prefix: string): string[] {
  return sitesFitting(`${prefix}0/`, 0).filter((other) => other !== prefix);
}

/** Returns every gateway prefix of at least `lengthMin` characters under which a gateway could have stored this key. */
function sitesFitting(key: string, lengthMin: number): string[] {
  const starts = key.endsWith(SITE_MARK_SUFFIX) ? [key.length - SITE_MARK_SUFFIX.length] : [];
  for (let slash = key.indexOf('/', lengthMin + 1); slash >= 0; slash = key.indexOf('/', slash + 1)) {
    for (const folder of OTHER_FOLDERS) if (key.endsWith(folder, slash)) starts.push(slash - folder.length);
    for (let start = slash - 1; slash - start <= DIGITS_MAX && /\d/.test(key.charAt(start)); start -= 1) {
      if (isDatabaseName(key.slice(start, slash))) starts.push(start);
    }
  }
  return starts.filter((start) => start >= lengthMin).map((start) => key.slice(0, start));
}

function isForbidden(error: unknown): boolean {
  return isShiplogError(error) && error.status === 403;
}

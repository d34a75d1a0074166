/** This driver connects unstorage to Shiplog. An item is stored under `<prefix><base>:<key>`. */
import type { Driver } from 'unstorage';
import { checkOf, guard } from '../calls/arguments.ts';
import type { Client } from '../index.ts';
import {
  type AdapterOptions,
  type Cluster,
  type ReportingOptions,
  clientOf,
  lifetimeMsOf,
  ttlOf,
} from './adapter-options.ts';
import { BackgroundWrites } from './background-writes.ts';
import { CacheKeys } from './cache-keys.ts';
import { KeySpace } from './key-space.ts';
import { KeyWatcher } from './key-watcher.ts';
import { CONSTRUCTORS, DRIVER } from './signatures.ts';

export interface ShiplogDriverOptions extends AdapterOptions, ReportingOptions {
  readonly urls: Cluster;
  /** The driver puts this name before its keys, so that several mounts can share one cluster. */
  readonly base?: string | undefined;
  /** An item without its own `ttl` lives for this many seconds. By default such an item never expires. */
  readonly ttl?: number;
  /**
   * Set this option to a duration like `200ms` if the mount is a cache. When the cluster confirms no write
   * for that long, `setItem` resolves and its write continues in the background. By default `setItem` waits.
   */
  readonly writeWait?: string | undefined;
}

export default function shiplogDriver(options: ShiplogDriverOptions): Driver<ShiplogDriverOptions, Client> {
  checkOf('shiplogDriver', CONSTRUCTORS.shiplogDriver)([...arguments]);
  const {
    urls,
    prefix = 'unstorage/',
    base,
    ttl: defaultTtl,
    writeWait,
    onError,
    ...connectOptions
  } = options;
  const client = clientOf(urls, connectOptions);
  const keys = new KeySpace(client, prefix);
  const start = keyStartOf(base);
  const cache =
    writeWait === undefined ? undefined : new CacheKeys(keys, new BackgroundWrites(writeWait, onError));
  const items = cache ?? keys;
  const watchers = new Map<KeyWatcher, (event: 'remove', key: string) => unknown>();

  /** Runs a write, and resolves after all listeners have heard of it, as unstorage does for other drivers. */
  function withReport(key: string, write: () => Promise<boolean>): Promise<boolean> {
    let run = write;
    for (const watcher of watchers.keys()) run = watcher.untilReported.bind(watcher, start + key, run);
    return run();
  }

  const driver: Driver<ShiplogDriverOptions, Client> = {
    name: 'shiplog',
    options,
    flags: { ttl: true },
    getInstance: () => client,
    hasItem: async (key) => (await items.entry(start + key)) !== undefined,
    getItem: async (key) => (await items.entry(start + key))?.value ?? null,

    async setItem(key, value, itemOptions?: { readonly ttl?: number }) {
      const ttlMs = lifetimeMsOf(itemOptions?.ttl ?? defaultTtl, 1_000);
      const send = (): Promise<boolean> => keys.set(start + key, value, ttlOf(ttlMs)).then(() => true);
      await withReport(key, () => cache?.set(start + key, value, ttlMs) ?? send());
    },

    async removeItem(key) {
      if (await withReport(key, () => items.del(start + key))) return;
      // unstorage also announces the removal of a missing item, but the cluster has no change to report.
      for (const listener of watchers.values()) listener('remove', key);
    },

    async getMeta(key) {
      const found = await items.entry(start + key);
      if (found === undefined) return null;
      return {
        position: found.position,
        ...(found.expires !== undefined && { expires: new Date(found.expires) }),
      };
    },

    async getKeys(folder: string | undefined) {
      const found: string[] = [];
      for await (const key of keys.keys(start + (folder ?? ''))) found.push(key.slice(start.length));
      return found;
    },

    async clear(folder: string | undefined) {
      await items.clear(start + (folder ?? ''));
    },

    async watch(listener) {
      const watcher = new KeyWatcher({
        client,
        keys,
        start,
        onChange: (event, key) => listener(event, key.slice(start.length)),
        onError,
      });
      watchers.set(watcher, listener);
      await watcher.started;
      return () => {
        watcher.stop();
        watchers.delete(watcher);
      };
    },

    dispose() {
      for (const watcher of watchers.keys()) watcher.stop();
      watchers.clear();
    },
  };
  guard(driver, DRIVER);
  return driver;
}

/** Converts a base such as `app/cache` to `app:cache:`, which is how unstorage spells the start of a key. */
function keyStartOf(base: string | undefined): string {
  const segments = (base ?? '').split(/[:/\\]/).filter((segment) => segment !== '');
  return segments.map((segment) => `${segment}:`).join('');
}

/** A driver for unstorage. */
import type { Driver } from 'unstorage';
import type { Client } from '../client.ts';
import { type AdapterOptions, type Cluster, clientOf, ttlOf } from './adapter-options.ts';

export interface ShiplogDriverOptions extends AdapterOptions {
  readonly urls: Cluster;
  /** The lifetime in seconds of items that are set without their own `ttl`. Default: for ever. */
  readonly ttl?: number;
}

export default function shiplogDriver(options: ShiplogDriverOptions): Driver<ShiplogDriverOptions, Client> {
  const { urls, prefix = 'unstorage/' } = options;
  const db = clientOf(urls, options);
  return {
    name: 'shiplog',
    options,
    flags: { ttl: true },
    getInstance: () => db,
    hasItem: async (key) => (await db.get(prefix + key)) !== undefined,
    getItem: async (key) => (await db.get(prefix + key)) ?? null,
    setItem: async (key, value, own?: { readonly ttl?: number }) => {
      await db.set(prefix + key, value, { ttl: ttlOf((own?.ttl ?? options.ttl ?? 0) * 1_000) });
    },
    removeItem: async (key) => {
      await db.del(prefix + key);
    },
    getMeta: async (key) => {
      const found = await db.entry(prefix + key);
      if (found === undefined) return null;
      return {
        position: found.position,
        ...(found.expires !== undefined && { expires: new Date(found.expires) }),
      };
    },
    getKeys: async (base: string | undefined) => {
      const keys: string[] = [];
      for await (const key of db.keys({ prefix: prefix + (base ?? '') })) keys.push(key.slice(prefix.length));
      return keys;
    },
    clear: async (base: string | undefined) => {
      await db.clear({ prefix: prefix + (base ?? '') });
    },
  };
}

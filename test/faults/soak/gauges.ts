/** Everything that the soak samples, and how it is read. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { ListedObject } from '../../../lib/archive/object-store.ts';
import { MIB } from '../../../lib/base/limits.ts';
import { bucketRequest } from '../../integration/init/site-bucket.ts';
import type { Site } from '../../integration/init/site.ts';
import { logObjectCountMax } from './archive-objects.ts';
import { CACHE_BOUND_BYTES } from './bounded-cache.ts';
import type { Deployment } from './deployment.ts';
import type { GrowingTag } from './growing-tag.ts';
import type { Range, Unit } from './level.ts';
import type { Service } from './service.ts';

export const ARCHIVE_BYTES_MAX = 16 * MIB;
/** The primary evicts down to 95 % of the bound, shortly after the cache has passed it. */
const CACHE_RANGE = { min: 0.85 * CACHE_BOUND_BYTES, max: 1.15 * CACHE_BOUND_BYTES };
/** SQLite's pages are partly empty, so a byte of the tag takes up to this many bytes in a table or a cache. */
const TAG_OVERHEAD = 2;

export interface Gauge {
  readonly name: string;
  readonly unit: Unit;
  /** Throws if there is no value now, as for a node that is down. */
  readonly read: () => number | Promise<number>;
  /** The figures of a process that restarts are shown, but not judged. */
  readonly restarts?: boolean;
  /** Is called after the last sample. A figure with a range must stay within it, instead of levelling off. */
  readonly range?: () => Range;
}

export function gaugesOf(deployment: Deployment, tag: GrowingTag): readonly Gauge[] {
  const { site, services, nodes, killableNode } = deployment;
  const tagBytes = (): number => TAG_OVERHEAD * tag.sizeBytes;
  return [
    ...services.flatMap((service) => processGauges(service, service === killableNode, tagBytes)),
    ...nodes.flatMap((node) => diskGauges(node, tagBytes)),
    ...archiveGauges(site),
    { name: 'bounded cache', unit: 'bytes', read: () => cacheBytes(deployment), range: () => CACHE_RANGE },
    { name: 'live keys of database 0', unit: 'count', read: () => deployment.liveKeyCount('redis/0/') },
  ];
}

async function cacheBytes(deployment: Deployment): Promise<number> {
  const { bounds } = await deployment.statusOf(deployment.nodes[0]!);
  if (bounds![0]!.isCounting) throw new Error('the node is still counting the cache');
  return bounds![0]!.usedBytes;
}

function processGauges(service: Service, restarts: boolean, tagBytes: () => number): readonly Gauge[] {
  const { name } = service;
  return [
    {
      name: `${name} memory less the tag`,
      unit: 'bytes',
      read: () => service.anonymousBytes() - tagBytes(),
      restarts,
    },
    { name: `${name} open files`, unit: 'count', read: () => service.openFileCount(), restarts },
  ];
}

function diskGauges(node: Service, tagBytes: () => number): readonly Gauge[] {
  const directory = node.path(`/var/lib/shiplog/${node.name}`);
  const lessTag = (pattern: RegExp) => (): number => fileBytes(directory, pattern) - tagBytes();
  return [
    { name: `${node.name} log`, unit: 'bytes', read: () => fileBytes(directory, /\/wal\//) },
    { name: `${node.name} table less the tag`, unit: 'bytes', read: lessTag(/\.(sqlite|db)/) },
    { name: `${node.name} data directory less the tag`, unit: 'bytes', read: lessTag(/./) },
  ];
}

function archiveGauges(site: Site): readonly Gauge[] {
  const uploadSizes = new Map<string, number>();
  let listing: Promise<readonly ListedObject[]> | undefined;
  // The gauges of one sample share a listing.
  const list = (): Promise<readonly ListedObject[]> =>
    (listing ??= listObjects(site).finally(() => (listing = undefined)));
  const isLog = ({ name }: ListedObject): boolean => name.includes('/log/');
  return [
    {
      name: 'archive size',
      unit: 'bytes',
      read: async () => sum((await list()).map(({ sizeBytes }) => sizeBytes)),
      range: () => ({ min: 0, max: ARCHIVE_BYTES_MAX }),
    },
    {
      name: 'archive log objects',
      unit: 'count',
      read: async () => {
        const objects = (await list()).filter(isLog);
        for (const { name, sizeBytes } of objects) uploadSizes.set(name, sizeBytes);
        return objects.length;
      },
      range: () => ({ min: 0, max: logObjectCountMax(ARCHIVE_BYTES_MAX, [...uploadSizes.values()]) }),
    },
    {
      name: 'other archive objects',
      unit: 'count',
      read: async () => (await list()).filter((object) => !isLog(object)).length,
    },
  ];
}

function fileBytes(directory: string, pattern: RegExp): number {
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((path) =>
    pattern.test(path),
  );
  if (paths.length === 0) throw new Error(`${directory} has no file like ${pattern}`);
  return sum(paths.map((path) => statSync(join(directory, path), { throwIfNoEntry: false })?.size ?? 0));
}

/**
 * Lists the bucket itself, which also shows objects that the nodes have forgotten. Objects of epochs are left
 * out: the archive keeps a small one for each failover, for ever.
 */
async function listObjects(site: Site): Promise<readonly ListedObject[]> {
  const objects: ListedObject[] = [];
  let marker = '';
  for (;;) {
    const page = await site.type(`${bucketRequest('GET', `backups?marker=${marker}`)} --max-time 10`);
    for (const [, name, size] of page.matchAll(/<Key>(.*?)<\/Key>.*?<Size>(\d+)</g)) {
      if (!name!.includes('/epochs/')) objects.push({ name: name!, sizeBytes: Number(size) });
      marker = encodeURIComponent(name!);
    }
    if (!page.includes('<IsTruncated>true')) return objects;
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

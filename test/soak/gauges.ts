/** Everything that the soak samples, and how it is read. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { bucketRequest } from '../integration/init/site-bucket.ts';
import type { Site } from '../integration/init/site.ts';
import type { Deployment } from './deployment.ts';
import type { Unit } from './level.ts';
import type { Service } from './service.ts';

export interface Gauge {
  readonly name: string;
  readonly unit: Unit;
  /** Throws if there is no value now, as for a node that is down. */
  readonly read: () => number | Promise<number>;
  /** The figures of a process that restarts are shown, but not judged. */
  readonly restarts?: boolean;
}

export function gaugesOf(deployment: Deployment): readonly Gauge[] {
  const { site, services, nodes, killableNode } = deployment;
  return [
    ...services.flatMap((service) => processGauges(service, service === killableNode)),
    ...nodes.flatMap(diskGauges),
    { name: 'archive size', unit: 'bytes', read: async () => sum(await objectSizes(site)) },
    { name: 'archive objects', unit: 'count', read: async () => (await objectSizes(site)).length },
    { name: 'live keys', unit: 'count', read: () => liveKeyCount(deployment) },
  ];
}

/** The count in a node's status includes expired keys, but can be too old for a sample. */
async function liveKeyCount(deployment: Deployment): Promise<number> {
  const { count } = await deployment.get<{ count: number }>(deployment.nodes[0]!, '/keys?count=true');
  return count;
}

function processGauges(service: Service, restarts: boolean): readonly Gauge[] {
  return [
    { name: `${service.name} memory`, unit: 'bytes', read: () => service.anonymousBytes(), restarts },
    { name: `${service.name} open files`, unit: 'count', read: () => service.openFileCount(), restarts },
  ];
}

function diskGauges(node: Service): readonly Gauge[] {
  const directory = node.path(`/var/lib/shiplog/${node.name}`);
  return [
    { name: `${node.name} log`, unit: 'bytes', read: () => fileBytes(directory, /\/wal\//) },
    { name: `${node.name} table`, unit: 'bytes', read: () => fileBytes(directory, /\.(sqlite|db)/) },
    { name: `${node.name} data directory`, unit: 'bytes', read: () => fileBytes(directory, /./) },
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
async function objectSizes(site: Site): Promise<readonly number[]> {
  const sizes: number[] = [];
  let marker = '';
  for (;;) {
    const page = await site.type(`${bucketRequest('GET', `backups?marker=${marker}`)} --max-time 10`);
    for (const [, name, size] of page.matchAll(/<Key>(.*?)<\/Key>.*?<Size>(\d+)</g)) {
      if (!name!.includes('/epochs/')) sizes.push(Number(size));
      marker = encodeURIComponent(name!);
    }
    if (!page.includes('<IsTruncated>true')) return sizes;
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

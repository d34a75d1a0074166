/** Reads from a store what the catalog is built from: the listing, the latest epoch and the manifests. */
import { isShiplogError, ShiplogError } from '../base/errors.ts';
import { isId } from '../base/id.ts';
import { type Clock, nextTurn } from '../env/time/clock.ts';
import { EpochHistory, type EpochRef } from '../protocol/epoch-history.ts';
import type { Moment } from '../protocol/moment.ts';
import type { ReaderOptions } from './archive-reader.ts';
import { buildCatalog, type Catalog, type CatalogSource } from './catalog.ts';
import { countKeys, describeKeys } from './count-keys.ts';
import { decodeEpochObject } from './format/epoch-object.ts';
import { decodeManifest, type Manifest } from './format/manifest.ts';
import { missingObject } from './format/object-errors.ts';
import { type ArchiveObject, clusterFolder, epochName, parseListing } from './format/object-names.ts';
import { getOrDamage, type ObjectStore, totalBytes } from './object-store.ts';
import { readAhead } from './read-ahead.ts';
import { describeSpans, spanOf } from './restore-plan.ts';

export interface LoadOptions {
  readonly signal: AbortSignal;
  /** The line of history. A node passes its own. By default it is that of the archive's latest epoch. */
  readonly history?: EpochHistory | undefined;
  /** The manifests of an earlier catalog. They never change, so the sound ones are not fetched again. */
  readonly manifests?: CatalogSource['manifests'] | undefined;
  /** With a clock, the event loop gets turns while a long listing is parsed. A node passes its own. */
  readonly clock?: Clock | undefined;
}

const NAMES_PER_TURN = 4_000;

/**
 * Loads the catalog of one cluster. It has no spans if the store holds nothing of that cluster.
 * @throws ShiplogError `archive-damaged` if the latest epoch's history can't be read; the store's errors.
 */
export async function loadCatalog(
  store: ObjectStore,
  clusterId: string,
  options: LoadOptions,
): Promise<Catalog> {
  const { signal, clock } = options;
  const listing = await store.list(clusterFolder(clusterId), signal);
  const objects: ArchiveObject[] = [];
  for (let start = 0; start < listing.length; start += NAMES_PER_TURN) {
    if (start > 0 && clock !== undefined) await nextTurn(clock);
    objects.push(...parseListing(listing.slice(start, start + NAMES_PER_TURN)));
  }
  return catalogOf(store, clusterId, objects, options);
}

/** Gives the event loop a turn between two steps that each pass over `objects`, if those are many. */
export async function turnIfLarge(clock: Clock, objects: readonly ArchiveObject[]): Promise<void> {
  if (objects.length > NAMES_PER_TURN) await nextTurn(clock);
}

/**
 * Loads the catalogs of all clusters in a store, or of those whose id begins with `cluster`. A cluster that
 * is damaged or needs another key does not keep the others from being listed.
 * @throws ShiplogError `archive-key-needed` if all need another key.
 * @throws ShiplogError `archive-damaged` if the history of the only cluster can't be read; the store's errors.
 */
export async function loadCatalogs(
  store: ObjectStore,
  { cluster = '', signal }: { readonly cluster?: string | undefined; readonly signal: AbortSignal },
): Promise<Catalog[]> {
  const listing = await store.list(isId(cluster) ? clusterFolder(cluster) : '', signal);
  const objects = parseListing(listing).filter(({ clusterId }) => clusterId.startsWith(cluster));
  const catalogs: Catalog[] = [];
  const clusterIds = new Set(objects.map((object) => object.clusterId));
  const keyErrors: Error[] = [];
  for (const clusterId of clusterIds) {
    const ownObjects = objects.filter((object) => object.clusterId === clusterId);
    try {
      catalogs.push(await catalogOf(store, clusterId, ownObjects, { signal }));
    } catch (error) {
      const needsKey = isShiplogError(error, 'archive-key-needed');
      if (!needsKey && (clusterIds.size === 1 || !isShiplogError(error, 'archive-damaged'))) throw error;
      if (needsKey) keyErrors.push(error);
      catalogs.push({ ...unreadableCatalog(clusterId, ownObjects, error), needsKey });
    }
  }
  if (keyErrors.length > 0 && keyErrors.length === clusterIds.size) throw keyErrors[0]!;
  return catalogs;
}

/**
 * Loads the catalog of the only cluster that can be meant: the only one in the store, the one whose id begins
 * with `cluster`, or the only one that has the position `moment`.
 * @throws ShiplogError `not-archived` if there is none, and `bad-flag` if there are several.
 */
export async function findCatalog(
  store: ObjectStore,
  options: {
    readonly cluster?: string | undefined;
    readonly moment?: Moment | undefined;
    readonly signal: AbortSignal;
  },
): Promise<Catalog> {
  const { cluster, moment, signal } = options;
  const catalogs = await loadCatalogs(store, options);
  if (catalogs.length === 0) {
    const ofCluster = cluster === undefined ? '' : ` of cluster ${cluster}`;
    throw new ShiplogError('not-archived', `${store.url} holds no archive${ofCluster}`);
  }
  const meant = catalogs.length === 1 ? catalogs : catalogs.filter((each) => canBeMeant(each, moment));
  if (meant.length === 1) return meant[0]!;
  const lines: string[] = [];
  for (const catalog of catalogs) {
    lines.push(`\n  ${catalog.clusterId} ${await describeContent({ store, catalog, signal })}`);
  }
  throw new ShiplogError(
    'bad-flag',
    `${store.url} holds ${catalogs.length} clusters: choose one with --cluster ID${lines.join('')}`,
  );
}

/** A cluster that can't be read is not empty, so it gets the cause in place of a number of keys. */
async function describeContent(options: ReaderOptions): Promise<string> {
  const { catalog } = options;
  const problem = catalog.problems.at(-1);
  if (catalog.spans.length === 0 && problem !== undefined) {
    return `${catalog.needsKey === true ? 'needs another key' : 'is damaged'}: ${problem.message}`;
  }
  return `can restore ${describeSpans(catalog)}, and has ${describeKeys(await countKeys(options))}`;
}

/**
 * Only a position tells clusters apart. A time does not: the cluster that is meant may have died before it,
 * while another one went on. A cluster with a gap at the position can be meant, too.
 */
function canBeMeant(catalog: Catalog, moment: Moment | undefined): boolean {
  if (moment?.kind !== 'position' || spanOf(catalog, moment) !== undefined) return true;
  const { gaps, history } = catalog;
  const { lsn } = moment.position;
  const isInGap = gaps.some(({ afterLsn, beforeLsn }) => afterLsn < lsn && lsn < (beforeLsn ?? Infinity));
  return isInGap && history.contains(moment.position);
}

/** Describes a cluster whose history can't be read: it restores nothing, and has that as its problem. */
function unreadableCatalog(
  clusterId: string,
  objects: readonly ArchiveObject[],
  { message }: Error,
): Catalog {
  return {
    ...buildCatalog({ clusterId, objects: [], history: EpochHistory.EMPTY, manifests: new Map() }),
    problems: [{ name: epochName(clusterId, latestEpoch(objects)!), message }],
    sizeBytes: totalBytes(objects),
  };
}

async function catalogOf(
  store: ObjectStore,
  clusterId: string,
  objects: readonly ArchiveObject[],
  options: LoadOptions,
): Promise<Catalog> {
  const manifests = await loadManifests(store, objects, options);
  const history =
    options.history ?? (await loadHistory(store, { clusterId, objects, manifests }, options.signal));
  const catalog = buildCatalog({ clusterId, objects, history, manifests });
  const lack = store.lockedKeys?.(clusterId);
  return lack === undefined
    ? catalog
    : { ...catalog, keyHint: `a part of the archive is left out, and ${lack}` };
}

async function loadManifests(
  store: ObjectStore,
  objects: readonly ArchiveObject[],
  options: LoadOptions,
): Promise<CatalogSource['manifests']> {
  const manifests = new Map<string, Manifest | Error>();
  const unknown: ArchiveObject[] = [];
  for (const object of objects.filter(({ kind }) => kind === 'manifest')) {
    const known = options.manifests?.get(object.name);
    if (known === undefined || known instanceof Error) unknown.push(object);
    else manifests.set(object.name, known);
  }
  for await (const { object, body } of readAhead(store, unknown, options.signal)) {
    if (body === null) continue;
    try {
      manifests.set(object.name, body instanceof Error ? body : decodeManifest(object.name, body));
    } catch (error) {
      if (!isShiplogError(error, 'archive-damaged')) throw error;
      manifests.set(object.name, error);
    }
  }
  return manifests;
}

/** Reads the history of the latest epoch. If its object is unusable, a manifest of that epoch stands in. */
async function loadHistory(
  store: ObjectStore,
  { clusterId, objects, manifests }: Omit<CatalogSource, 'history'>,
  signal: AbortSignal,
): Promise<EpochHistory> {
  const epoch = latestEpoch(objects);
  if (epoch === undefined) return EpochHistory.EMPTY;
  const name = epochName(clusterId, epoch);
  const body = await getOrDamage(store, name, signal);
  try {
    if (body === null) throw missingObject(name);
    if (body instanceof Error) throw body;
    return decodeEpochObject(name, body);
  } catch (error) {
    for (const manifest of manifests.values()) {
      if (!(manifest instanceof Error) && manifest.history.current?.id === epoch.id) return manifest.history;
    }
    throw error;
  }
}

/**
 * Returns the epoch with the highest number. Objects of every kind count, so that the loss of an epoch's own
 * object can't bring an older line back. Of two epochs with one number, the one that wrote last wins.
 */
function latestEpoch(objects: readonly ArchiveObject[]): EpochRef | undefined {
  const timeOf = (object: ArchiveObject): number => ('wallMs' in object ? object.wallMs : 0);
  let latest = objects[0];
  for (const object of objects) {
    const lead = object.epoch.number - latest!.epoch.number || timeOf(object) - timeOf(latest!);
    if (lead > 0) latest = object;
  }
  return latest?.epoch;
}

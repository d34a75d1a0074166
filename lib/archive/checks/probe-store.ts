/** Tries each kind of request that archiving and restoring need, on an object that readers ignore. */
import type { CheckFailure } from '../../protocol/check-document.ts';
import { probeFolder } from '../format/object-names.ts';
import type { ObjectStore } from '../object-store.ts';

export interface ProbeOptions {
  readonly store: ObjectStore;
  readonly clusterId: string;
  readonly nodeId: string;
  /**
   * The content of the test object. It distinguishes the object from any that an earlier probe left behind.
   */
  readonly nowMs: number;
  readonly signal: AbortSignal;
}

const OTHER_STORE = 'use a store that shows each object as soon as it is written';

/** @throws the store's errors. */
export async function probeStore(options: ProbeOptions): Promise<CheckFailure | undefined> {
  const { store, clusterId, nodeId, nowMs, signal } = options;
  const folder = probeFolder(clusterId, nodeId);
  const name = `${folder}probe`;
  const body = Buffer.from(`${nowMs}\n`);
  await store.put(name, body, signal);
  const read = await store.get(name, signal);
  const listing = await store.list(folder, signal);
  const looksEmpty = await store.looksEmpty?.(signal);
  await store.delete(name, signal);

  if (read?.equals(body) !== true) {
    return { cause: `${store.url} does not return what this node has written`, remedy: OTHER_STORE };
  }
  if (!listing.some((object) => object.name === name)) {
    return { cause: `${store.url} does not list what this node has written`, remedy: OTHER_STORE };
  }
  if (looksEmpty !== true) return undefined;
  return {
    cause: `a listing of ${store.url} is empty although it holds objects, so a restore finds no archive there`,
    remedy:
      "give the archive a prefix that is not also the name of an object, such as the arbiter's record; " +
      `to restore from this one, add --cluster ${clusterId}`,
  };
}

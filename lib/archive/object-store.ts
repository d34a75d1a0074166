/** The place that holds an archive: a directory or a bucket. */
import { isShiplogError } from '../base/errors.ts';
import type { KeyFile } from './encryption/key-file.ts';
import type { KeyUsage, StoredObject } from './encryption/key-usage.ts';
import type { ListedObject } from './listed-object.ts';

/** The largest object that a store has to take. A single frame of the log can have 25 MiB. */
export const OBJECT_BYTES_MAX = 64 * 1024 * 1024;

export type { ListedObject };

/**
 * Stores whole objects under names. A name is a relative path of letters, digits and `-_./`.
 *
 * A call that fails may have taken effect, or may still do so. Each error names the store and the object.
 */
export interface ObjectStore {
  /** The store's URL, without secrets. */
  readonly url: string;
  /** Stores an object durably, in place of any with this name. A reader never sees a part of it. */
  put(name: string, body: Uint8Array, signal: AbortSignal): Promise<void>;
  /**
   * Returns an object's content in a buffer of the caller's own, or null if there is no object with this name.
   * @throws ShiplogError `archive-damaged` if the object is in cold storage.
   */
  get(name: string, signal: AbortSignal): Promise<Buffer | null>;
  /** Lists the objects whose names begin with `prefix`, which is empty or ends with a slash, by name. */
  list(prefix: string, signal: AbortSignal): Promise<readonly ListedObject[]>;
  /** Removes an object. An absent object is no error. */
  delete(name: string, signal: AbortSignal): Promise<void>;
  /** Returns true if a listing of everything is empty. Only a store that can hide its folders has this call. */
  looksEmpty?(signal: AbortSignal): Promise<boolean>;
  /**
   * From now on, calls below `prefix` fail while that folder does not exist, unless the store was only emptied.
   * Only a store that looks empty when it is not mounted has this call.
   * @param rootMark the `rootMark` that an earlier process has saved.
   */
  requireFolder?(prefix: string, rootMark: string | undefined): void;
  /** Identifies the directory in which the required folder was last seen. */
  readonly rootMark?: string | undefined;
  /** Says which keys the last listing of a cluster has lacked, as in "needs the key…", if it has left objects out. */
  lockedKeys?(clusterId: string): string | undefined;
  /** Only a store that encrypts has this. */
  readonly encryption?: Encryption | undefined;
}

export interface Encryption {
  readonly keyFile: KeyFile;
  /** Returns what the last listing of a cluster has shown. It lists the cluster if the keys have changed since. */
  usage(clusterId: string, signal: AbortSignal): Promise<KeyUsage>;
  /** Returns true if the object can be read under the first key. Unlike `get`, it tries no other key. */
  hasSoundCopy(name: string, signal: AbortSignal): Promise<boolean>;
  /** Removes one of `KeyUsage.outdated`, and leaves its copy under the first key. */
  deleteOutdated(object: StoredObject, signal: AbortSignal): Promise<void>;
}

/** Reads an object as `get` does. An error that is the object's fault, not the store's, is returned. */
export async function getOrDamage(
  store: ObjectStore,
  name: string,
  signal: AbortSignal,
): Promise<Buffer | Error | null> {
  try {
    return await store.get(name, signal);
  } catch (error) {
    if (isShiplogError(error, 'archive-damaged')) return error;
    throw error;
  }
}

export function totalBytes(objects: readonly { readonly sizeBytes: number }[]): number {
  return objects.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

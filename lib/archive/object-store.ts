/** The place that holds an archive: a directory or a bucket. */

/** The largest object that a store has to take. A single frame of the log can have 17 MiB. */
export const OBJECT_BYTES_MAX = 64 * 1024 * 1024;

export interface ListedObject {
  readonly name: string;
  readonly sizeBytes: number;
}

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
  /** Returns an object's content, or null if there is no object with this name. */
  get(name: string, signal: AbortSignal): Promise<Buffer | null>;
  /** Lists the objects whose names begin with `prefix`, which is empty or ends with a slash, by name. */
  list(prefix: string, signal: AbortSignal): Promise<readonly ListedObject[]>;
  /** Removes an object. An absent object is no error. */
  delete(name: string, signal: AbortSignal): Promise<void>;
}

export function totalBytes(objects: readonly { readonly sizeBytes: number }[]): number {
  return objects.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/** An archive under a prefix of a bucket, at Amazon S3 or a compatible store. */
import { assert } from '../../base/errors.ts';
import { TransportError } from '../../env/network/transport.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { S3Bucket, type S3BucketOptions, S3Error } from '../../s3/s3-bucket.ts';
import { type S3Location, formatS3Url } from '../../s3/s3-location.ts';
import { coldObject } from '../format/object-errors.ts';
import { type ListedObject, OBJECT_BYTES_MAX, type ObjectStore } from '../object-store.ts';
import { assertObjectName, assertPrefix, byName, isObjectName } from './object-names.ts';
import { callStore } from './object-store-error.ts';

/**
 * The pauses before a request is sent again. S3 fails a small share of all requests, and a restore of
 * thousands of objects must not end at one of them. Every request of this store is safe to repeat.
 */
const RETRY_PAUSES_MS = [100, 400, 1_500];
const PUT_HEADERS = { 'content-type': 'application/octet-stream' };

export interface BucketObjectStoreOptions extends S3BucketOptions {
  /** The store calls this once if a deletion frees no space, unless the URL says what to do with versions. */
  readonly onVersioning?: (() => void) | undefined;
}

export class BucketObjectStore implements ObjectStore {
  readonly url: string;
  readonly #clock: Clock;
  readonly #bucket: S3Bucket;
  /** What precedes each name in its key. It is empty or ends with a slash. */
  readonly #root: string;
  readonly #versions: S3Location['versions'];
  #onVersioning: (() => void) | undefined;

  constructor(options: BucketObjectStoreOptions) {
    const { clock, location } = options;
    this.url = formatS3Url(location);
    this.#clock = clock;
    this.#versions = location.versions;
    this.#onVersioning = location.versions === undefined ? options.onVersioning : undefined;
    this.#bucket = new S3Bucket({ ...options, objectBytesMax: OBJECT_BYTES_MAX });
    this.#root = location.path === '' ? '' : `${location.path}/`;
  }

  async put(name: string, body: Uint8Array, signal: AbortSignal): Promise<void> {
    assertObjectName(name);
    assert(body.length <= OBJECT_BYTES_MAX, `${name} has ${body.length} bytes, too many for an object`);
    await this.#request(`store ${name} in ${this.url}`, signal, () =>
      this.#bucket.put(this.#root + name, body, PUT_HEADERS, signal),
    );
  }

  async get(name: string, signal: AbortSignal): Promise<Buffer | null> {
    assertObjectName(name);
    const object = await this.#request(`read ${name} from ${this.url}`, signal, () =>
      this.#bucket.get(this.#root + name, signal).catch((error: unknown) => {
        throw error instanceof S3Error && error.code === 'InvalidObjectState'
          ? coldObject(name, error)
          : error;
      }),
    );
    return object?.body ?? null;
  }

  async list(prefix: string, signal: AbortSignal): Promise<readonly ListedObject[]> {
    assertPrefix(prefix);
    const action = prefix === '' ? `list ${this.url}` : `list ${prefix} in ${this.url}`;
    const objects: ListedObject[] = [];
    let token: string | undefined;
    do {
      const page = await this.#request(action, signal, () =>
        this.#bucket.listPage(this.#root + prefix, token, signal),
      );
      for (const { key, sizeBytes } of page.entries) {
        const name = key.slice(this.#root.length);
        if (isObjectName(name)) objects.push({ name, sizeBytes });
      }
      token = page.nextToken;
    } while (token !== undefined);
    // Not every store lists in the order of the keys' bytes.
    return objects.sort(byName);
  }

  /** MinIO lists nothing for a prefix that is also the name of an object, but it does list the folders below. */
  async looksEmpty(signal: AbortSignal): Promise<boolean> {
    const { entries, nextToken } = await this.#request(`list ${this.url}`, signal, () =>
      this.#bucket.listPage(this.#root, undefined, signal),
    );
    return entries.length === 0 && nextToken === undefined;
  }

  async delete(name: string, signal: AbortSignal): Promise<void> {
    assertObjectName(name);
    const action = `delete ${name} from ${this.url}`;
    const key = this.#root + name;
    if (this.#versions === 'delete') {
      return this.#request(action, signal, () => this.#bucket.deleteVersions(key, signal));
    }
    if ((await this.#request(action, signal, () => this.#bucket.delete(key, signal))) === 'hidden') {
      this.#onVersioning?.();
      this.#onVersioning = undefined;
    }
  }

  #request<Result>(action: string, signal: AbortSignal, send: () => Promise<Result>): Promise<Result> {
    return callStore(action, signal, async () => {
      for (const pauseMs of RETRY_PAUSES_MS) {
        try {
          return await send();
        } catch (error) {
          if (!mayPass(error)) throw error;
        }
        await sleep(this.#clock, pauseMs, signal);
      }
      return await send();
    });
  }
}

/** Returns true if the same request may succeed a moment later. */
function mayPass(error: unknown): boolean {
  if (!(error instanceof S3Error)) return error instanceof TransportError;
  return [408, 429, 500, 502, 503, 504].includes(error.status) || error.code === 'RequestTimeout';
}

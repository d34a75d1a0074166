/** Entries in the objects of an S3 bucket, written with `If-Match` or `If-None-Match`. */
import { type Clock, sleep } from '../../env/time/clock.ts';
import { type S3Bucket, S3Error } from '../../s3/s3-bucket.ts';
import { UnfitArbiterError } from '../arbiter.ts';
import type { ConditionalStore, Entry } from '../conditional-store.ts';

/** The pauses before a write is sent again, for each status which says that nothing was stored. */
const RETRY_PAUSES_MS: Readonly<Record<number, readonly number[]>> = {
  // Amazon S3 answers 409 if writes to one object overlap.
  409: [50, 100, 150],
  // Cloudflare R2 takes one write a second for each key.
  429: [350, 700, 1_050, 1_050],
};

/** The tag of an entry is its ETag, without quotes. */
export class BucketStore implements ConditionalStore<string> {
  readonly #bucket: S3Bucket;
  readonly #clock: Clock;
  /** How this store wants the ETag in `If-Match`. The first write that succeeds with an ETag decides it. */
  #etagForm: 'unknown' | 'quoted' | 'bare' = 'unknown';

  constructor(bucket: S3Bucket, clock: Clock) {
    this.#bucket = bucket;
    this.#clock = clock;
  }

  async get(key: string, signal: AbortSignal): Promise<Entry<string> | null> {
    const object = await this.#bucket.get(key, signal);
    return object === null ? null : { text: object.body.toString(), tag: object.etag };
  }

  async put(key: string, text: string, expected: string | null, signal: AbortSignal): Promise<boolean> {
    if (expected === null) return this.#putIf({ 'if-none-match': '*' }, key, text, signal);
    // The standard has quotes, but some stores compare the header with the bare ETag, and so refuse them.
    const forms = this.#etagForm === 'unknown' ? (['quoted', 'bare'] as const) : [this.#etagForm];
    for (const form of forms) {
      // If the ETag is outdated, that explains the refusal, and says nothing against the quotes.
      if (form !== forms[0] && (await this.get(key, signal))?.tag !== expected) return false;
      const condition = { 'if-match': form === 'quoted' ? `"${expected}"` : expected };
      if (await this.#putIf(condition, key, text, signal)) {
        this.#etagForm = form;
        return true;
      }
    }
    return false;
  }

  async #putIf(
    condition: Readonly<Record<string, string>>,
    key: string,
    text: string,
    signal: AbortSignal,
  ): Promise<boolean> {
    const headers = { 'content-type': 'application/json', ...condition };
    for (let attempt = 0; ; attempt += 1) {
      try {
        await this.#bucket.put(key, Buffer.from(text), headers, signal);
        return true;
      } catch (error) {
        if (!(error instanceof S3Error)) throw error;
        if (error.status === 412 || error.code === 'NoSuchKey') return false;
        if (error.status === 501) {
          throw new UnfitArbiterError(
            `the store does not support conditional writes (${error.message}): choose another arbiter`,
            { cause: error },
          );
        }
        const pauseMs = RETRY_PAUSES_MS[error.status]?.[attempt];
        if (pauseMs === undefined) throw error;
        await sleep(this.#clock, pauseMs, signal);
      }
    }
  }
}

/** Reads and writes the objects of one bucket, at Amazon S3 or a compatible store. */
import { createHash } from 'node:crypto';
import { stringify } from 'node:querystring';
import { KIB, MIB } from '../base/limits.ts';
import { type Transport, type TransportRequest, readBody } from '../env/network/transport.ts';
import { type WholeResponse, quoteService } from '../env/network/whole-response.ts';
import { type Clock, nextTurn } from '../env/time/clock.ts';
import { TimeLimit } from '../env/time/time-limit.ts';
import { AdaptiveSigner, isRefusal } from './adaptive-signer.ts';
import type { S3CredentialSource, S3Credentials } from './s3-credentials.ts';
import { type S3Location, endpointOf, requestPathOf } from './s3-location.ts';
import type { UnsignedRequest } from './s3-signature.ts';
import { type S3ListingPage, parseError, parseListingPage, parseVersionIds } from './s3-xml.ts';

export interface S3BucketOptions {
  readonly clock: Clock;
  readonly transport: Transport;
  readonly location: S3Location;
  readonly credentials: S3CredentialSource;
  /** The largest response to accept, which limits objects and the pages of a listing. Default: 1 MiB. */
  readonly objectBytesMax?: number;
}

export interface S3Object {
  readonly body: Buffer;
  /** The object's ETag, without quotes. */
  readonly etag: string;
}

/** The store has answered a request with an error. */
export class S3Error extends Error {
  override name = 'S3Error';
  readonly status: number;
  /** The store's name for the error, such as `NoSuchBucket`. It is undefined if the response has none. */
  readonly code: string | undefined;

  constructor(message: string, status: number, code: string | undefined) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

interface BucketRequest extends Omit<UnsignedRequest, 'target'> {
  readonly query?: string;
  readonly body?: Uint8Array;
}

/** A request fails if the store sends nothing for this long. */
const SILENCE_MS_MAX = 30_000;
/** An upload shows no progress, so it gets the extra time that it would take at this speed. */
const UPLOAD_BYTES_PER_S_MIN = 64 * KIB;
/** The event loop gets a turn after each piece of a body has been hashed. */
const HASHED_PIECE_BYTES = 1 * MIB;
const HINTS = new Map([
  ['RequestTimeTooSkewed', "set this machine's clock"],
  ['SignatureDoesNotMatch', 'check the secret key; in a file, one with " #" or " ;" needs quotation marks'],
]);

/** Keys are not escaped, so they may only have the characters that `parseS3Url` allows in a path. */
export class S3Bucket {
  readonly #options: S3BucketOptions;
  readonly #origin: string;
  readonly #signer: AdaptiveSigner;

  constructor(options: S3BucketOptions) {
    this.#options = options;
    this.#origin = endpointOf(options.location);
    this.#signer = new AdaptiveSigner(options.clock, options.location.region);
  }

  /**
   * Returns an object, or null if the bucket has none with this key.
   * @throws S3Error or TransportError.
   */
  async get(key: string, signal: AbortSignal): Promise<S3Object | null> {
    try {
      const { headers, body } = await this.#send(key, { method: 'GET', headers: {} }, signal);
      const etag = headers['etag']?.replaceAll('"', '');
      if (etag === undefined) throw this.#unlikeS3('it sent no ETag');
      return { body, etag };
    } catch (error) {
      if (error instanceof S3Error && error.code === 'NoSuchKey') return null;
      throw error;
    }
  }

  /**
   * Stores an object. The headers may name its type and a condition.
   * @throws S3Error or TransportError.
   */
  async put(
    key: string,
    body: Uint8Array,
    headers: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<void> {
    const { md5, bodySha256 } = await digestsOf(this.#options.clock, body);
    const request = { method: 'PUT', headers: { ...headers, 'content-md5': md5 }, body, bodySha256 };
    await this.#send(key, request, signal);
  }

  /**
   * Removes an object. An absent object is no error. A bucket with versioning only hides the object.
   * @throws S3Error or TransportError.
   */
  async delete(key: string, signal: AbortSignal): Promise<'removed' | 'hidden'> {
    const response = await this.#delete(key, {}, signal);
    return response?.headers['x-amz-delete-marker'] === 'true' ? 'hidden' : 'removed';
  }

  /**
   * Removes an object for good, with as many versions as one listing has: 1,000 at Amazon S3.
   * @throws S3Error or TransportError.
   */
  async deleteVersions(key: string, signal: AbortSignal): Promise<void> {
    const query = stringify({ prefix: key, versions: '' });
    const { body } = await this.#send('', { method: 'GET', query, headers: {} }, signal);
    const ids = await parseVersionIds(this.#options.clock, body.toString(), key);
    if (typeof ids === 'string') throw this.#unlikeS3(ids);
    // The newest version goes last, so that an interruption does not bring an older one back.
    for (const versionId of ids.toReversed()) {
      await this.#delete(key, { query: stringify({ versionId }) }, signal);
    }
  }

  /**
   * Lists some of the objects whose keys begin with `prefix`. `token` comes from the previous page.
   * @throws S3Error or TransportError.
   */
  async listPage(prefix: string, token: string | undefined, signal: AbortSignal): Promise<S3ListingPage> {
    const query = stringify({
      ...(token !== undefined && { 'continuation-token': token }),
      'list-type': '2',
      prefix,
    });
    const { body } = await this.#send('', { method: 'GET', query, headers: {} }, signal);
    const page = await parseListingPage(this.#options.clock, body.toString());
    if (typeof page === 'string') throw this.#unlikeS3(page);
    if (token !== undefined && page.nextToken === token) {
      throw this.#unlikeS3('it repeats a page of a listing');
    }
    if (page.entries.some(({ key }) => !key.startsWith(prefix))) {
      throw this.#unlikeS3('it ignores the prefix of a listing');
    }
    return page;
  }

  async #delete(
    key: string,
    version: { query?: string },
    signal: AbortSignal,
  ): Promise<WholeResponse | null> {
    try {
      return await this.#send(key, { method: 'DELETE', headers: {}, ...version }, signal);
    } catch (error) {
      if (error instanceof S3Error && ['NoSuchKey', 'NoSuchVersion'].includes(error.code ?? '')) return null;
      throw error;
    }
  }

  /** An empty key stands for the bucket itself. */
  async #send(key: string, request: BucketRequest, signal: AbortSignal): Promise<WholeResponse> {
    const { method, query, headers, body } = request;
    const credentials = await this.#options.credentials();
    const path = requestPathOf(this.#options.location, key);
    const target = query === undefined ? path : `${path}?${query}`;
    const unsigned = { ...request, target, headers: { ...headers, host: new URL(this.#origin).host } };
    // If a condition fails, MinIO closes the connection without saying so. The next request on it would fail.
    const isConditional = 'if-match' in headers || 'if-none-match' in headers;
    const response = await this.#signer.send(unsigned, credentials, (signed) =>
      this.#exchange(
        {
          method,
          target,
          headers: isConditional ? { ...signed, connection: 'close' } : signed,
          ...(body !== undefined && { body }),
        },
        signal,
      ),
    );
    if (response.status === 200 || (response.status === 204 && method === 'DELETE')) return response;
    throw await errorOf(this.#options.clock, `${method} ${this.#origin}${path}`, response, credentials);
  }

  /** Sends a request and reads its response, for as long as that makes progress. */
  async #exchange(
    request: TransportRequest & { readonly body?: Uint8Array },
    signal: AbortSignal,
  ): Promise<WholeResponse> {
    const { clock, transport, objectBytesMax = 1 * MIB } = this.#options;
    const limit = new TimeLimit(
      clock,
      signal,
      (ms) => new Error(`no answer for ${Math.round(ms / 1_000)} s`),
    );
    limit.restart(SILENCE_MS_MAX + (1_000 * (request.body?.length ?? 0)) / UPLOAD_BYTES_PER_S_MIN);
    try {
      const response = await transport.request(this.#origin, { ...request, signal: limit.signal });
      return { ...response, body: await readBody(restarting(limit, response.body), objectBytesMax) };
    } finally {
      limit.end();
    }
  }

  #unlikeS3(problem: string): Error {
    return new Error(`${this.#origin} does not answer like S3: ${problem}`);
  }
}

async function digestsOf(clock: Clock, body: Uint8Array): Promise<{ md5: string; bodySha256: string }> {
  const md5 = createHash('md5');
  const sha256 = createHash('sha256');
  for (let offset = 0; offset < body.length; offset += HASHED_PIECE_BYTES) {
    if (offset > 0) await nextTurn(clock);
    const piece = body.subarray(offset, offset + HASHED_PIECE_BYTES);
    md5.update(piece);
    sha256.update(piece);
  }
  return { md5: md5.digest('base64'), bodySha256: sha256.digest('hex') };
}

/** Passes the chunks on, and restarts the time limit for each. */
async function* restarting(limit: TimeLimit, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    limit.restart(SILENCE_MS_MAX);
    yield chunk;
  }
}

/** Only the code and the message are taken from the response. Its other fields may repeat the credentials. */
async function errorOf(
  clock: Clock,
  request: string,
  response: WholeResponse,
  credentials: S3Credentials,
): Promise<S3Error> {
  const { status, headers, body } = response;
  const { accessKeyId, secretAccessKey, sessionToken, renewalFailure } = credentials;
  const { Code: code, Message: message = '' } = (await parseError(clock, body.toString())) ?? {};
  if (code === undefined) {
    return new S3Error(`${request}: status ${status} without an error of S3`, status, code);
  }
  const region = status === 301 || status === 400 ? headers['x-amz-bucket-region'] : undefined;
  const words = region === undefined ? message : `${message} (the bucket's region is ${region})`;
  const quoted = quoteService(words, [accessKeyId, secretAccessKey, sessionToken]);
  const hint = HINTS.get(code) ?? renewalFailure;
  const ending = hint !== undefined && isRefusal(response) ? ` (${hint})` : '';
  return new S3Error(`${request}: ${status} ${code}: ${quoted}${ending}`, status, code);
}

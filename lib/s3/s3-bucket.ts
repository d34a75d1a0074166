/** Reads and writes the objects of one bucket, at Amazon S3 or a compatible store. */
import { hash } from 'node:crypto';
import type { Transport } from '../env/network/transport.ts';
import { type WholeResponse, quoteService, requestWhole } from '../env/network/whole-response.ts';
import type { Clock } from '../env/time/clock.ts';
import type { S3CredentialSource } from './s3-credentials.ts';
import { type S3Location, endpointOf } from './s3-location.ts';
import { type UnsignedRequest, signedHeaders } from './s3-signature.ts';

export interface S3BucketOptions {
  readonly clock: Clock;
  readonly transport: Transport;
  readonly location: S3Location;
  readonly credentials: S3CredentialSource;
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

/** Keys are not escaped, so they may only have the characters that `parseS3Url` allows in a path. */
export class S3Bucket {
  readonly #options: S3BucketOptions;
  readonly #origin: string;

  constructor(options: S3BucketOptions) {
    this.#options = options;
    this.#origin = endpointOf(options.location);
  }

  /**
   * Returns an object of up to 1 MiB, or null if the bucket has none with this key.
   * @throws S3Error or TransportError.
   */
  async get(key: string, signal: AbortSignal): Promise<S3Object | null> {
    try {
      const { headers, body } = await this.#send(
        key,
        { method: 'GET', headers: {}, body: undefined },
        signal,
      );
      const etag = headers['etag']?.replaceAll('"', '');
      if (etag === undefined) throw new Error(`${this.#origin} does not answer like S3: it sent no ETag`);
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
    const checksum = { 'content-md5': hash('md5', body, 'base64') };
    await this.#send(key, { method: 'PUT', headers: { ...headers, ...checksum }, body }, signal);
  }

  async #send(
    key: string,
    { method, headers, body }: Omit<UnsignedRequest, 'path'>,
    signal: AbortSignal,
  ): Promise<WholeResponse> {
    const { clock, transport, location } = this.#options;
    const credentials = await this.#options.credentials();
    const path = `/${location.bucket}/${key}`;
    const signed = signedHeaders(
      { method, path, headers: { ...headers, host: new URL(this.#origin).host }, body },
      { credentials, region: location.region, wallMs: clock.wallMs() },
    );
    // If a condition fails, MinIO closes the connection without saying so. The next request on it would fail.
    const isConditional = 'if-match' in headers || 'if-none-match' in headers;
    const response = await requestWhole(transport, this.#origin, {
      method,
      target: path,
      headers: isConditional ? { ...signed, connection: 'close' } : signed,
      ...(body !== undefined && { body }),
      signal,
    });
    if (response.status === 200) return response;
    const secrets = [credentials.accessKeyId, credentials.secretAccessKey, credentials.sessionToken];
    throw errorOf(`${method} ${this.#origin}${path}`, response, secrets);
  }
}

/** Only the code and the message are taken from the response. Its other fields may repeat the credentials. */
function errorOf(
  request: string,
  { status, headers, body }: WholeResponse,
  secrets: readonly (string | undefined)[],
): S3Error {
  const xml = body.toString();
  const code = /<Code>([\w.]{1,64})<\/Code>/.exec(xml)?.[1];
  if (code === undefined) {
    return new S3Error(`${request}: status ${status} without an error of S3`, status, code);
  }
  const message = /<Message>([^<]*)</.exec(xml)?.[1] ?? '';
  const region = status === 301 || status === 400 ? headers['x-amz-bucket-region'] : undefined;
  const words = region === undefined ? message : `${message} (the bucket's region is ${region})`;
  return new S3Error(`${request}: ${status} ${code}: ${quoteService(words, secrets)}`, status, code);
}

/**
 * Signs requests with AWS Signature Version 4. The signer is synchronous and takes the time as an argument,
 * so that a simulated run stays repeatable.
 */
import { createHmac, hash } from 'node:crypto';
import type { S3Credentials } from './s3-credentials.ts';

export interface UnsignedRequest {
  readonly method: string;
  /** The percent-encoded path, without a query. */
  readonly path: string;
  /** The query, as `canonicalQuery` returns it. */
  readonly query?: string;
  /** The headers, with names in lower case. They must include `host`. */
  readonly headers: Readonly<Record<string, string>>;
  /** The SHA-256 of the body, in hex. A request without a body leaves it out. */
  readonly bodySha256?: string;
}

export interface Signer {
  readonly credentials: S3Credentials;
  readonly region: string;
  readonly wallMs: number;
}

const ALGORITHM = 'AWS4-HMAC-SHA256';

/** Returns all headers to send. The signature covers each of them, and the body. */
export function signedHeaders(
  request: UnsignedRequest,
  { credentials, region, wallMs }: Signer,
): Record<string, string> {
  const { accessKeyId, secretAccessKey, sessionToken } = credentials;
  const time = new Date(wallMs).toISOString().replaceAll(/[-:]|\.\d+/g, '');
  const bodyHash = request.bodySha256 ?? hash('sha256', '');
  const headers: Record<string, string> = {
    ...request.headers,
    'x-amz-content-sha256': bodyHash,
    'x-amz-date': time,
    ...(sessionToken !== undefined && { 'x-amz-security-token': sessionToken }),
  };

  const names = Object.keys(headers).toSorted();
  const headerLines = names
    .map((name) => `${name}:${headers[name]!.trim().replaceAll(/ +/g, ' ')}\n`)
    .join('');
  const query = request.query ?? '';
  const canonicalRequest = [request.method, request.path, query, headerLines, names.join(';'), bodyHash];
  const scope = [time.slice(0, 8), region, 's3', 'aws4_request'];
  const textToSign = [ALGORITHM, time, scope.join('/'), hash('sha256', canonicalRequest.join('\n'))];
  const signingKey = scope.reduce(hmac, Buffer.from(`AWS4${secretAccessKey}`));
  const signature = hmac(signingKey, textToSign.join('\n')).toString('hex');

  const authorization =
    `${ALGORITHM} Credential=${accessKeyId}/${scope.join('/')}, ` +
    `SignedHeaders=${names.join(';')}, Signature=${signature}`;
  return { ...headers, authorization };
}

/** Returns a query in the one form that a signature can cover: sorted, and escaped as RFC 3986 says. */
export function canonicalQuery(parameters: Readonly<Record<string, string>>): string {
  return Object.keys(parameters)
    .toSorted()
    .map((name) => `${name}=${escaped(parameters[name]!)}`)
    .join('&');
}

function escaped(text: string): string {
  return encodeURIComponent(text).replaceAll(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

function hmac(key: Buffer, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest();
}

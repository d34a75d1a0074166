/** Signs requests with AWS Signature Version 4. The time is an argument, so that a simulated run stays repeatable. */
import type * as Aws4 from 'aws4';
import { loadPackage } from '../env/load-package.ts';
import type { S3Credentials } from './s3-credentials.ts';

export interface UnsignedRequest {
  readonly method: string;
  /** The percent-encoded path and query. */
  readonly target: string;
  /** The headers must include `host`. */
  readonly headers: Readonly<Record<string, string>>;
  /** The SHA-256 of the body, in hex. A request without a body leaves it out. */
  readonly bodySha256?: string;
}

export interface Signer {
  readonly credentials: S3Credentials;
  readonly region: string;
  readonly wallMs: number;
}

/** Returns all headers to send, with names in lower case. */
export function signedHeaders(
  { method, target, headers, bodySha256 }: UnsignedRequest,
  { credentials, region, wallMs }: Signer,
): Record<string, string> {
  const { sign } = loadPackage('aws4') as typeof Aws4;
  const added = {
    'x-amz-date': new Date(wallMs).toISOString().replaceAll(/[-:]|\.\d+/g, ''),
    ...(bodySha256 !== undefined && { 'x-amz-content-sha256': bodySha256 }),
  };
  const signed = sign(
    { service: 's3', region, method, path: target, headers: { ...headers, ...added } },
    credentials as Aws4.Credentials,
  );
  return Object.fromEntries(
    Object.entries(signed.headers!).map(([name, value]) => [name.toLowerCase(), String(value)]),
  );
}

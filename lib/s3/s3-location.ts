/** Parses URLs such as `s3://bucket/some/path?endpoint=https://minio:9000&region=eu-west-1`. */

export interface S3Location {
  readonly bucket: string;
  /** An object's key, or a prefix of keys. It has no slash at either end, and may be empty. */
  readonly path: string;
  /** The origin of the store, such as `https://minio:9000`. Undefined means Amazon S3. */
  readonly endpoint: string | undefined;
  readonly region: string;
}

/** Most stores other than Amazon's accept a signature for this region. */
const REGION_DEFAULT = 'us-east-1';
const BUCKET = /^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/;
/** A part of a path needs no escaping in a URL, and no server reads it as "." or "..". */
const PATH_PART = /^(?!\.+$)[\w.-]+$/;

/** Returns the location, or a text that says what was expected. That text quotes nothing from the URL. */
export function parseS3Url(text: string): S3Location | string {
  const match = /^s3:\/\/([^/?#]*)([^?#]*)(?:\?([^#]*))?$/.exec(text);
  if (match === null) return 'a URL like "s3://bucket/path?region=eu-west-1"';
  const bucket = match[1]!;
  if (!BUCKET.test(bucket)) {
    return 'a bucket name after s3://, and the address of the store in "?endpoint=https://host:9000"';
  }
  const path = match[2]!.replace(/^\/|\/$/g, '');
  if (path !== '' && !path.split('/').every((part) => PATH_PART.test(part))) {
    return 'a path of letters, digits, dots, dashes and underscores, with single slashes between them';
  }

  const query = new URLSearchParams(match[3]);
  const names = [...query.keys()];
  if (names.some((name) => name !== 'endpoint' && name !== 'region') || new Set(names).size < names.length) {
    return 'no parameters but one endpoint and one region';
  }
  const endpoint = query.has('endpoint') ? originOf(query.get('endpoint')!) : undefined;
  if (endpoint === null) return 'an endpoint like "https://host:9000", without a path';
  const region = query.get('region') ?? (endpoint === undefined ? '' : REGION_DEFAULT);
  if (!/^[\w-]{1,64}$/.test(region)) {
    return 'a region, such as "?region=eu-west-1", or the endpoint of a store other than Amazon S3';
  }
  return { bucket, path, endpoint, region };
}

/** Returns the URL in a normal form, which `parseS3Url` accepts. */
export function formatS3Url({ bucket, path, endpoint, region }: S3Location): string {
  return `s3://${bucket}/${path}?${endpoint === undefined ? '' : `endpoint=${endpoint}&`}region=${region}`;
}

/** Returns the origin to which requests go. The bucket's name is part of each request's path. */
export function endpointOf({ endpoint, region }: S3Location): string {
  return endpoint ?? `https://s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
}

function originOf(text: string): string | null {
  const url = URL.parse(text);
  return url !== null && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/` ? url.origin : null;
}

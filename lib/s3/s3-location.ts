/** Parses URLs such as `s3://bucket/some/path?endpoint=https://minio:9000&region=eu-west-1`. */
import { ShiplogError } from '../base/errors.ts';
import { type Variables, variable } from '../env/variables.ts';

export interface S3Location {
  readonly bucket: string;
  /** An object's key, or a prefix of keys. It has no slash at either end, and may be empty. */
  readonly path: string;
  /**
   * The origin of the store, such as `https://minio:9000`. Undefined means Amazon S3. The word `env` stands
   * for a variable until `resolveEndpoint` replaces it.
   */
  readonly endpoint: string | undefined;
  readonly region: string;
  /** With `role`, the key comes from the role of the machine, task or pod. */
  readonly credentials?: 'key' | 'role' | undefined;
  /** With `virtual`, the bucket's name is a part of the host, and not of the path. */
  readonly addressing?: 'path' | 'virtual' | undefined;
  /** With `delete`, an archive removes an object together with all of its versions. */
  readonly versions?: 'keep' | 'delete' | undefined;
}

/** These parameters say how to use a bucket. They don't change which objects a URL names. */
const CHOICES = {
  credentials: ['key', 'role'],
  addressing: ['path', 'virtual'],
  versions: ['keep', 'delete'],
};
const CHOICE_NAMES = Object.keys(CHOICES) as (keyof typeof CHOICES)[];
const PARAMETERS = ['endpoint', 'region', ...CHOICE_NAMES];
const FROM_VARIABLE = 'env';
const ENDPOINT_EXPECTED = 'an endpoint like "https://host:9000", without a path';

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
  if (names.some((name) => !PARAMETERS.includes(name)) || new Set(names).size < names.length) {
    return `no parameters but one each of ${PARAMETERS.join(', ')}`;
  }
  const named = query.get('endpoint') ?? undefined;
  const endpoint = named === undefined || named === FROM_VARIABLE ? named : originOf(named);
  if (endpoint === null) return ENDPOINT_EXPECTED;
  const region = query.get('region') ?? (endpoint === undefined ? '' : REGION_DEFAULT);
  if (!/^[\w-]{1,64}$/.test(region)) {
    return 'a region, such as "?region=eu-west-1", or the endpoint of a store other than Amazon S3';
  }
  const chosen = CHOICE_NAMES.filter((name) => query.has(name));
  const wrong = chosen.find((name) => !CHOICES[name].includes(query.get(name)!));
  if (wrong !== undefined) return CHOICES[wrong].map((value) => `${wrong}=${value}`).join(' or ');
  const choices = Object.fromEntries(chosen.map((name) => [name, query.get(name)]));
  return checkAddressing({ bucket, path, endpoint, region, ...choices });
}

/** Returns the URL in a normal form, which `parseS3Url` accepts. */
export function formatS3Url(location: S3Location): string {
  const { bucket, path, endpoint, region } = location;
  const parameters = [
    ...(endpoint === undefined ? [] : [`endpoint=${endpoint}`]),
    `region=${region}`,
    ...CHOICE_NAMES.filter((name) => location[name] !== undefined).map((name) => `${name}=${location[name]}`),
  ];
  return `s3://${bucket}/${path}?${parameters.join('&')}`;
}

/** Returns a URL that is equal for all nodes that use these objects, whether with a key or with a role. */
export function identityOf({ bucket, path, endpoint, region }: S3Location): string {
  return formatS3Url({ bucket, path, endpoint, region });
}

/**
 * Replaces `endpoint=env` with the address in the variables of the AWS tools.
 * @throws ShiplogError `bad-config` if that is missing or malformed.
 */
export function resolveEndpoint(location: S3Location, variables: Variables): S3Location {
  if (location.endpoint !== FROM_VARIABLE) return location;
  const text = variable(variables, 'AWS_ENDPOINT_URL_S3') ?? variable(variables, 'AWS_ENDPOINT_URL');
  const endpoint = originOf(text ?? '');
  const resolved = endpoint === null ? ENDPOINT_EXPECTED : checkAddressing({ ...location, endpoint });
  if (typeof resolved !== 'string') return resolved;
  throw new ShiplogError(
    'bad-config',
    `endpoint=env reads AWS_ENDPOINT_URL_S3, else AWS_ENDPOINT_URL: expected ${resolved}`,
  );
}

/** Returns the origin to which requests go. */
export function endpointOf({ bucket, endpoint, region, addressing }: S3Location): string {
  const origin = endpoint ?? `https://s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
  return addressing === 'virtual' ? origin.replace('://', `://${bucket}.`) : origin;
}

/** Returns the path of the requests for a key. An empty key stands for the bucket itself. */
export function requestPathOf({ bucket, addressing }: S3Location, key: string): string {
  if (addressing === 'virtual') return `/${key}`;
  return key === '' ? `/${bucket}` : `/${bucket}/${key}`;
}

function checkAddressing(location: S3Location): S3Location | string {
  const isValid = location.endpoint === FROM_VARIABLE || URL.canParse(endpointOf(location));
  return isValid ? location : 'an endpoint with a DNS name for addressing=virtual, not an IP address';
}

function originOf(text: string): string | null {
  const url = URL.parse(text);
  return url !== null && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/` ? url.origin : null;
}

/**
 * Parses the URL of an arbiter. Its scheme says which kind of store it is:
 *
 *   file:///var/lib/shiplog/arbiter
 *   etcd://10.0.0.5:2379,10.0.0.6:2379/shop         or etcd+https://
 *   kubernetes://NAMESPACE/LEASE
 *   s3://bucket/shop?region=eu-west-1
 *   https://witness:4455/shop                       or http://
 */
import { pathToFileURL } from 'node:url';
import { unreachable } from '../base/errors.ts';
import { parseFileUrl } from '../base/file-url.ts';
import { type S3Location, formatS3Url, parseS3Url } from '../s3/s3-location.ts';

export type ArbiterLocation =
  | { readonly kind: 'directory'; readonly path: string }
  /** `endpoints` are sorted HTTP origins. `key` begins with a slash, as keys of etcd usually do. */
  | { readonly kind: 'etcd'; readonly endpoints: readonly string[]; readonly key: string }
  | { readonly kind: 'kubernetes'; readonly namespace: string; readonly lease: string }
  | { readonly kind: 's3'; readonly object: S3Location }
  | { readonly kind: 'witness'; readonly origin: string; readonly key: string };

const URL_LENGTH_MAX = 500;
const ETCD_PORT_DEFAULT = 2379;
/** A key needs no escaping in a URL, and no part of it is "." or "..". */
const KEY = /^(\/(?!\.+(\/|$))[\w.-]+)+$/;
const KEY_EXPECTED = 'letters, digits, dots, dashes and underscores';
const KUBERNETES_NAME = /^[a-z\d]([a-z\d-]{0,61}[a-z\d])?$/;

/** Returns the location, or a text that says what was expected. That text quotes nothing from the URL. */
export function parseArbiterUrl(text: string): ArbiterLocation | string {
  if (text.length > URL_LENGTH_MAX) return `a URL of at most ${URL_LENGTH_MAX} characters`;
  if (/[\0-\x1f\x7f]|^ | $/.test(text)) return 'a URL without control characters, or spaces at its ends';
  const [, scheme, rest = ''] = /^([a-z\d+]+):\/\/(.*)$/.exec(text) ?? [];
  if (scheme !== 'file' && rest.includes('@')) {
    return 'a URL without a user or password, which belong in arbiterCredentialsFile';
  }
  switch (scheme) {
    case 'file':
      return parseDirectory(text);
    case 'etcd':
      return parseEtcd('http', rest);
    case 'etcd+https':
      return parseEtcd('https', rest);
    case 'kubernetes':
      return parseKubernetes(rest);
    case 's3':
      return parseBucket(text);
    case 'http':
    case 'https':
      return parseWitness(scheme, rest);
    default:
      return (
        'a URL that begins with file:///, etcd://, etcd+https://, kubernetes:// or s3://, ' +
        'or with http:// or https:// for a Shiplog witness'
      );
  }
}

/** Returns the URL in a normal form, so that nodes can compare theirs. `parseArbiterUrl` accepts it. */
export function formatArbiterUrl(location: ArbiterLocation): string {
  switch (location.kind) {
    case 'directory':
      return pathToFileURL(location.path).href;
    case 'etcd': {
      const scheme = location.endpoints[0]!.startsWith('https:') ? 'etcd+https' : 'etcd';
      const hosts = location.endpoints.map((endpoint) => endpoint.replace(/^https?:\/\//, ''));
      return `${scheme}://${hosts.join(',')}${location.key}`;
    }
    case 'kubernetes':
      return `kubernetes://${location.namespace}/${location.lease}`;
    case 's3':
      return formatS3Url(location.object);
    case 'witness':
      return `${location.origin}/${location.key}`;
    default:
      return unreachable(location);
  }
}

/** Hides the parts of a refused URL in which a user may have put a secret, so that a message can show it. */
export function withoutSecrets(url: string): string {
  // A password may contain any character, so nothing after the scheme is safe to show if there is an @.
  if (url.includes('@')) return `${/^[\w+]+:\/\//.exec(url)?.[0] ?? ''}***@***`;
  return url.replace(/([?#]).+/s, '$1***');
}

function parseDirectory(text: string): ArbiterLocation | string {
  const file = parseFileUrl(text, 'file:///var/lib/shiplog/arbiter');
  return typeof file === 'string' ? file : { kind: 'directory', path: file.path };
}

function parseEtcd(protocol: string, rest: string): ArbiterLocation | string {
  const [hosts, key] = splitAtPath(rest);
  const endpoints = new Set<string>();
  for (const host of hosts.split(',')) {
    const url = parseHost(protocol, host);
    if (url === undefined) {
      return 'hosts with commas between them, like "etcd://10.0.0.5:2379,10.0.0.6:2379/shop"';
    }
    // `URL` drops the ports 80 and 443, so the port comes from the text.
    const port = Number(/:(\d+)$/.exec(host)?.[1] ?? ETCD_PORT_DEFAULT);
    endpoints.add(`${protocol}://${url.hostname}:${port}`);
  }
  if (!KEY.test(key)) return `a key of ${KEY_EXPECTED} after the hosts, like "etcd://10.0.0.5:2379/shop"`;
  return { kind: 'etcd', endpoints: [...endpoints].toSorted(), key };
}

function parseKubernetes(rest: string): ArbiterLocation | string {
  const [namespace, path] = splitAtPath(rest);
  const lease = path.slice(1);
  if (KUBERNETES_NAME.test(namespace) && KUBERNETES_NAME.test(lease)) {
    return { kind: 'kubernetes', namespace, lease };
  }
  return '"kubernetes://NAMESPACE/LEASE", each name of up to 63 lower-case letters, digits and dashes';
}

function parseBucket(text: string): ArbiterLocation | string {
  const object = parseS3Url(text);
  if (typeof object === 'string') return object;
  if (object.path === '') {
    return 'the key of an object after the bucket, like "s3://bucket/shop?region=eu-west-1"';
  }
  if (object.versions !== undefined) return 'no parameter versions, which only an archive takes';
  return { kind: 's3', object };
}

function parseWitness(protocol: string, rest: string): ArbiterLocation | string {
  const [host, path] = splitAtPath(rest);
  const url = parseHost(protocol, host);
  if (url === undefined || !KEY.test(path)) {
    return `a Shiplog node and a key of ${KEY_EXPECTED}, like "https://witness:4455/shop"`;
  }
  return { kind: 'witness', origin: url.origin, key: path.slice(1) };
}

/** Splits at the first slash, which stays with the path. A slash at the end is dropped. */
function splitAtPath(text: string): readonly [authority: string, path: string] {
  const [, authority, path] = /^([^/]*)(.*?)\/?$/s.exec(text)!;
  return [authority!, path!];
}

function parseHost(protocol: string, host: string): URL | undefined {
  if (!/^([\w.-]+|\[[\da-fA-F:.]+\])(:[1-9]\d*)?$/.test(host)) return undefined;
  return URL.parse(`${protocol}://${host}`) ?? undefined;
}

/** Turns the flags of `shiplog init` into the URLs of the arbiter and the archive. */
import { posix } from 'node:path';
import { formatArbiterUrl, parseArbiterUrl, withoutSecrets } from '../../arbiter/arbiter-location.ts';
import { formatArchiveUrl, parseArchiveUrl } from '../../archive/stores/archive-location.ts';
import { ShiplogError, assert } from '../../base/errors.ts';
import type { Variables } from '../../env/variables.ts';
import { formatS3Url, parseS3Url, resolveEndpoint } from '../../s3/s3-location.ts';
import { type Machine, urlOfMachine } from './machine.ts';

export interface StoreFlags {
  readonly bucket?: string;
  readonly arbiter?: string;
  readonly archive?: string;
}

export interface StoreUrls {
  readonly arbiter?: string | undefined;
  readonly archive?: string | undefined;
}

/** The unit hides these directories from a node, or gives it temporary ones in their place. */
const HIDDEN_DIRECTORY = /^\/(home|root|tmp|var\/tmp|run\/user)(\/|$)/;

/** @throws ShiplogError `bad-flag` if a URL is malformed, or names a store that these nodes can't use. */
export function storeUrlsFrom(
  flags: StoreFlags,
  witness: Machine | undefined,
  variables: Variables,
): StoreUrls {
  if (flags.bucket !== undefined) return urlsInBucket(withEndpoint(flags.bucket, variables));
  const arbiterText = witness === undefined ? flags.arbiter : `${urlOfMachine(witness)}/shiplog`;
  const arbiter =
    arbiterText === undefined ? undefined : checkedArbiter(withEndpoint(arbiterText, variables));
  const archive =
    flags.archive === undefined ? undefined : checkedArchive(withEndpoint(flags.archive, variables));
  if (arbiter !== undefined && arbiter === archive) {
    // Some stores, such as MinIO, don't list a folder that has the name of an object.
    throw new ShiplogError(
      'bad-flag',
      '--arbiter and --archive are the same URL: name it once, with --bucket',
    );
  }
  return { arbiter, archive };
}

export function isBucketUrl(url: string | undefined): boolean {
  return url?.startsWith('s3:') === true;
}

/** Returns true for a bucket that the nodes reach with a key, and not with a role. */
export function needsBucketKey(url: string | undefined): boolean {
  const location = parseS3Url(url ?? '');
  return typeof location !== 'string' && location.credentials !== 'role';
}

/** Returns the URL at which a key reaches the same store. Only the URL of a bucket with a role changes. */
export function withoutRole(url: string): string {
  const location = parseS3Url(url);
  if (typeof location === 'string' || location.credentials !== 'role') return url;
  return formatS3Url({ ...location, credentials: undefined });
}

/** Writes out `endpoint=env`, because the nodes don't have this shell's variables. */
function withEndpoint(url: string, variables: Variables): string {
  const location = parseS3Url(url);
  return typeof location === 'string' ? url : formatS3Url(resolveEndpoint(location, variables));
}

function urlsInBucket(url: string): StoreUrls {
  const location = isBucketUrl(url) ? parseArchiveUrl(url) : 'a URL like "s3://bucket/shop?region=eu-west-1"';
  if (typeof location === 'string') refuse('--bucket', url, location);
  assert(location.kind === 's3', 'a URL with the scheme s3 names a bucket');
  const { prefix } = location;
  const arbiter = formatS3Url({ ...prefix, path: posix.join(prefix.path, 'arbiter'), versions: undefined });
  const archive = formatS3Url({ ...prefix, path: posix.join(prefix.path, 'archive') });
  return { arbiter: checkedArbiter(arbiter), archive };
}

function checkedArbiter(url: string): string {
  const location = parseArbiterUrl(url);
  if (typeof location === 'string') refuse('--arbiter', url, location);
  if (location.kind === 'directory' || location.kind === 'kubernetes') {
    refuse('--arbiter', url, 'etcd, a bucket or a witness, which several machines can reach');
  }
  return formatArbiterUrl(location);
}

function checkedArchive(url: string): string {
  const location = parseArchiveUrl(url);
  if (typeof location === 'string') refuse('--archive', url, location);
  if (location.kind === 'directory') {
    // The path goes into a unit file and a shell script, in which other characters have a meaning.
    if (!/^(\/[\w.-]+)+\/?$/.test(location.path)) {
      refuse('--archive', url, 'a path of letters, digits, dots, dashes and underscores');
    }
    if (HIDDEN_DIRECTORY.test(location.path)) {
      refuse(
        '--archive',
        url,
        'a directory outside /home, /root, /tmp, /var/tmp and /run/user, which the systemd unit hides',
      );
    }
  }
  return formatArchiveUrl(location);
}

function refuse(flag: string, url: string, expected: string): never {
  throw new ShiplogError(
    'bad-flag',
    `${flag} is ${JSON.stringify(withoutSecrets(url))}, expected ${expected}`,
  );
}

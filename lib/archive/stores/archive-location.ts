/**
 * Parses the URL of an archive:
 *
 *   file:///backup/shiplog                          or the absolute path alone
 *   s3://bucket/shop?region=eu-west-1
 *   s3://bucket/shop?endpoint=https://minio:9000
 */
import { isAbsolute, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseFileUrl } from '../../base/file-url.ts';
import { type S3Location, formatS3Url, parseS3Url } from '../../s3/s3-location.ts';

export type ArchiveLocation =
  | { readonly kind: 'directory'; readonly path: string }
  | { readonly kind: 's3'; readonly prefix: S3Location };

const EXAMPLE = 'file:///backup/shiplog';

/** Returns the location, or a text that says what was expected. That text quotes nothing from the URL. */
export function parseArchiveUrl(text: string): ArchiveLocation | string {
  if (/[\0-\x1f\x7f]|^ | $/.test(text)) return 'a URL without control characters, or spaces at its ends';
  if (isAbsolute(text)) return { kind: 'directory', path: resolve(text) };
  if (text.startsWith('file://')) {
    const file = parseFileUrl(text, EXAMPLE);
    return typeof file === 'string' ? file : { kind: 'directory', path: file.path };
  }
  if (!text.startsWith('s3://')) return `a URL like "${EXAMPLE}" or "s3://bucket/shop?region=eu-west-1"`;
  if (text.includes('@')) {
    return 'a URL without a key, which belongs in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY';
  }
  const prefix = parseS3Url(text);
  return typeof prefix === 'string' ? prefix : { kind: 's3', prefix };
}

/** Returns the URL in a normal form, which `parseArchiveUrl` accepts. */
export function formatArchiveUrl(location: ArchiveLocation): string {
  return location.kind === 'directory' ? pathToFileURL(location.path).href : formatS3Url(location.prefix);
}

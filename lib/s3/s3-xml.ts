/** Reads the XML of a store's errors, and of its answers to ListObjectsV2 and ListObjectVersions. */
import type * as FastXmlParser from 'fast-xml-parser';
import * as v from 'valibot';
import { validated } from '../base/schema.ts';
import { loadPackage } from '../env/load-package.ts';

export interface S3ListingPage {
  readonly entries: readonly { readonly key: string; readonly sizeBytes: number }[];
  /** The token that asks for the next page, or undefined on the last page. */
  readonly nextToken: string | undefined;
}

const TEXT = v.pipe(v.string(), v.nonEmpty());
const ERROR = v.object({
  Code: v.pipe(v.string(), v.regex(/^[\w.]{1,64}$/)),
  Message: v.optional(v.string()),
});
const OBJECTS = v.array(v.object({ Key: TEXT, Size: v.pipe(v.string(), v.regex(/^\d{1,15}$/)) }));
const VERSIONS = v.array(v.object({ Key: TEXT, VersionId: TEXT }));

export function parseError(xml: string): v.InferOutput<typeof ERROR> | undefined {
  return validated(ERROR, rootOf(xml, 'Error'));
}

/**
 * Returns the page, or a text that says what is wrong with it. The checks are strict, because a page that is
 * taken for empty or for the last one would hide objects.
 */
export function parseListingPage(xml: string): S3ListingPage | string {
  const page = rootOf(xml, 'ListBucketResult');
  if (page === undefined) return 'its answer is not a complete listing';
  const objects = validated(OBJECTS, page['Contents'] ?? []);
  if (objects === undefined) return 'it lists an object without a key or a size';
  const entries = objects.map(({ Key, Size }) => ({ key: Key, sizeBytes: Number(Size) }));
  if (page['IsTruncated'] !== 'true') return { entries, nextToken: undefined };
  const nextToken = validated(TEXT, page['NextContinuationToken']);
  return nextToken === undefined
    ? 'it ends a listing early, without a token for the rest'
    : { entries, nextToken };
}

/** Returns the ids of one key's versions and delete markers, newest first, or a text that says what is wrong. */
export function parseVersionIds(xml: string, key: string): readonly string[] | string {
  const page = rootOf(xml, 'ListVersionsResult');
  if (page === undefined) return 'its answer is not a complete listing of versions';
  const versions = validated(VERSIONS, page['Version'] ?? []);
  if (versions === undefined) return 'it lists a version without an id';
  return versions.filter(({ Key }) => Key === key).map(({ VersionId }) => VersionId);
}

/** Returns the children of the root element, or undefined if that has another name or the XML is malformed. */
function rootOf(xml: string, name: string): Readonly<Record<string, unknown>> | undefined {
  const { XMLParser } = loadPackage('fast-xml-parser') as typeof FastXmlParser;
  const parser = new XMLParser({
    // A key such as "007" or " a" stays as it is.
    parseTagValue: false,
    trimValues: false,
    // This also decodes character references, such as "&#39;".
    htmlEntities: true,
    // Versions and delete markers share one list, which keeps their order.
    transformTagName: (tag) => (tag === 'DeleteMarker' ? 'Version' : tag),
    jPath: false,
    isArray: (tag) => tag === 'Contents' || tag === 'Version',
  });
  try {
    return (parser.parse(xml.trim(), true) as Record<string, Record<string, unknown>>)[name];
  } catch {
    return undefined;
  }
}

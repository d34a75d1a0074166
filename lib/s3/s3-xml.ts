/** Reads the XML of a store's errors, and of its answers to ListObjectsV2 and ListObjectVersions. */
import type * as Saxes from 'saxes';
import * as v from 'valibot';
import { KIB } from '../base/limits.ts';
import { validated } from '../base/schema.ts';
import { loadPackage } from '../env/load-package.ts';
import { type Clock, nextTurn } from '../env/time/clock.ts';

export interface S3ListingPage {
  readonly entries: readonly { readonly key: string; readonly sizeBytes: number }[];
  /** The token that asks for the next page, or undefined on the last page. */
  readonly nextToken: string | undefined;
}

/** The text of an element's children, by their names. */
type Fields = Record<string, string>;

interface Root {
  readonly fields: Fields;
  /** The listed objects, or the versions and delete markers, in their order. */
  readonly entries: Fields[];
}

const ENTRY_TAGS = new Set(['Contents', 'Version', 'DeleteMarker']);
/** The event loop gets a turn after each piece, so that a node's clients don't wait for a whole page. */
const PIECE_LENGTH = 32 * KIB;
/** S3 lists a key with a control character, although XML 1.0 forbids those. */
const FORBIDDEN_CHARACTER = /(?:disallowed character|malformed character entity)\.$/;

const TEXT = v.pipe(v.string(), v.nonEmpty());
const ERROR = v.object({
  Code: v.pipe(v.string(), v.regex(/^[\w.]{1,64}$/)),
  Message: v.optional(v.string()),
});
const OBJECTS = v.array(v.object({ Key: TEXT, Size: v.pipe(v.string(), v.regex(/^\d{1,15}$/)) }));
const VERSIONS = v.array(v.object({ Key: TEXT, VersionId: TEXT }));

export async function parseError(
  clock: Clock,
  xml: string,
): Promise<v.InferOutput<typeof ERROR> | undefined> {
  return validated(ERROR, (await rootOf(clock, xml, 'Error'))?.fields);
}

/**
 * Returns the page, or a text that says what is wrong with it. The checks are strict, because a page that is
 * taken for empty or for the last one would hide objects.
 */
export async function parseListingPage(clock: Clock, xml: string): Promise<S3ListingPage | string> {
  const page = await rootOf(clock, xml, 'ListBucketResult');
  if (page === undefined) return 'its answer is not a complete listing';
  const objects = validated(OBJECTS, page.entries);
  if (objects === undefined) return 'it lists an object without a key or a size';
  const entries = objects.map(({ Key, Size }) => ({ key: Key, sizeBytes: Number(Size) }));
  if (page.fields['IsTruncated'] !== 'true') return { entries, nextToken: undefined };
  const nextToken = validated(TEXT, page.fields['NextContinuationToken']);
  return nextToken === undefined
    ? 'it ends a listing early, without a token for the rest'
    : { entries, nextToken };
}

/** Returns the ids of one key's versions and delete markers, newest first, or a text that says what is wrong. */
export async function parseVersionIds(
  clock: Clock,
  xml: string,
  key: string,
): Promise<readonly string[] | string> {
  const page = await rootOf(clock, xml, 'ListVersionsResult');
  if (page === undefined) return 'its answer is not a complete listing of versions';
  const versions = validated(VERSIONS, page.entries);
  if (versions === undefined) return 'it lists a version without an id';
  return versions.filter(({ Key }) => Key === key).map(({ VersionId }) => VersionId);
}

/** Returns the root element, or undefined if that has another name or the XML is malformed. */
async function rootOf(clock: Clock, xml: string, name: string): Promise<Root | undefined> {
  const { SaxesParser } = loadPackage('saxes') as typeof Saxes;
  const parser = new SaxesParser({ position: false });
  const root: Root = { fields: {}, entries: [] };
  let isValid = true;
  let depth = 0;
  let children: Fields = {};
  let text = '';
  parser.on('error', ({ message }) => (isValid &&= FORBIDDEN_CHARACTER.test(message)));
  parser.on('text', (piece) => (text += piece));
  parser.on('cdata', (piece) => (text += piece));
  parser.on('opentag', () => {
    depth += 1;
    text = '';
    if (depth === 2) children = {};
  });
  parser.on('closetag', ({ name: tag }) => {
    if (depth === 1) isValid &&= tag === name;
    else if (depth === 2 && ENTRY_TAGS.has(tag)) root.entries.push(children);
    else if (depth === 2) root.fields[tag] = text;
    else if (depth === 3) children[tag] = text;
    depth -= 1;
  });
  // S3 may send white space before the declaration, to keep the connection alive.
  const document = xml.trimStart();
  for (let offset = 0; offset < document.length && isValid; offset += PIECE_LENGTH) {
    if (offset > 0) await nextTurn(clock);
    parser.write(document.slice(offset, offset + PIECE_LENGTH));
  }
  parser.close();
  return isValid ? root : undefined;
}

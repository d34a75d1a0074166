/** Reads the XML with which a store answers ListObjectsV2 and ListObjectVersions. */

export interface S3ListingPage {
  readonly entries: readonly { readonly key: string; readonly sizeBytes: number }[];
  /** The token that asks for the next page, or undefined on the last page. */
  readonly nextToken: string | undefined;
}

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/**
 * Returns the page, or a text that says what is wrong with it. The checks are strict, because a page that is
 * taken for empty or for the last one would hide objects.
 */
export function parseListingPage(xml: string): S3ListingPage | string {
  if (!/<\/ListBucketResult>\s*$/.test(xml)) return 'its answer is not a complete listing';
  const entries = [];
  for (const [, content] of xml.matchAll(/<Contents>(.*?)<\/Contents>/gs)) {
    const key = textOf(content!, 'Key');
    const size = textOf(content!, 'Size') ?? '';
    if (key === undefined || !/^\d{1,15}$/.test(size)) return 'it lists an object without a key or a size';
    entries.push({ key, sizeBytes: Number(size) });
  }
  if (textOf(xml, 'IsTruncated') !== 'true') return { entries, nextToken: undefined };
  const nextToken = textOf(xml, 'NextContinuationToken');
  return nextToken === undefined
    ? 'it ends a listing early, without a token for the rest'
    : { entries, nextToken };
}

/** Returns the ids of one key's versions and delete markers, or a text that says what is wrong. */
export function parseVersionIds(xml: string, key: string): readonly string[] | string {
  if (!/<\/ListVersionsResult>\s*$/.test(xml)) return 'its answer is not a complete listing of versions';
  const ids = [...xml.matchAll(/<(Version|DeleteMarker)>(.*?)<\/\1>/gs)]
    .filter((match) => textOf(match[2]!, 'Key') === key)
    .map((match) => textOf(match[2]!, 'VersionId'));
  return ids.every((id) => id !== undefined) ? ids : 'it lists a version without an id';
}

/** Returns the text in the first element with this name, or undefined if that is absent or empty. */
function textOf(xml: string, element: string): string | undefined {
  const text = new RegExp(`<${element}>([^<]+)</${element}>`).exec(xml)?.[1];
  return text?.replaceAll(/&(?:#(x[\da-fA-F]{1,5}|\d{1,6})|(amp|lt|gt|quot|apos));/g, (_, number, name) =>
    number === undefined ? ENTITIES[name as string]! : String.fromCodePoint(Number(`0${number}`)),
  );
}

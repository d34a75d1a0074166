/**
 * Parses the `Content-Type` and `Accept` headers of each GET and SET. `util.MIMEType` takes three times as long, and
 * Koa's negotiator twice; the latter also finds no JSON in `Accept: application/json; charset=utf-8`.
 */

/** `essence` is `type/subtype` in lower case. A malformed header is no error, but matches no known type. */
export function parseMediaType(header: string): {
  readonly essence: string;
  readonly charset: string | undefined;
} {
  const charset = /;\s*charset\s*=\s*(?:"([^"]*)"|([^\s;"]*))/i.exec(header);
  return {
    essence: header.split(';', 1)[0]!.trim().toLowerCase(),
    charset: (charset?.[1] ?? charset?.[2])?.toLowerCase(),
  };
}

export type ValueFormat = 'text' | 'json';

export const BINARY_TYPE = 'application/octet-stream';

const JSON_NAMES = ['application/json', 'application/*', '*/*'];
const TEXT_NAMES = ['text/plain', 'text/*', '*/*'];
const BINARY_NAMES = [BINARY_TYPE, 'application/*', '*/*'];

/**
 * Chooses text or JSON for a value, from the Accept header. The format with the higher `q` weight wins. Ties
 * go to the more specific entry, then to the one listed first, then to text.
 *
 * If the client accepts neither format, it gets text, which is more useful than a 406.
 */
export function negotiateFormat(accept = '*/*'): ValueFormat {
  if (accept === '*/*') return 'text';
  const ranges = rangesOf(accept);
  const json = bestMatch(ranges, JSON_NAMES);
  const text = bestMatch(ranges, TEXT_NAMES);
  return json.weight > 0 &&
    (json.weight - text.weight || text.generality - json.generality || text.order - json.order) > 0
    ? 'json'
    : 'text';
}

/**
 * Returns whether an Accept header allows text or JSON, but no raw bytes. Such a client would decode a binary
 * value as text, and so damage it. A client that names only other types, such as `image/png`, would not.
 */
export function acceptsOnlyText(accept = '*/*'): boolean {
  if (accept === '*/*') return false;
  const ranges = rangesOf(accept);
  const accepts = (names: readonly string[]): boolean => bestMatch(ranges, names).weight > 0;
  return !accepts(BINARY_NAMES) && (accepts(JSON_NAMES) || accepts(TEXT_NAMES));
}

/** Splits an Accept header into its entries, and each entry into its media range and parameters. */
function rangesOf(accept: string): readonly (readonly string[])[] {
  return accept
    .toLowerCase()
    .split(',')
    .map((range) => range.split(';'));
}

/**
 * Finds the entry of an Accept header that applies to a media type. If several match, the most specific one
 * applies (RFC 9110, 12.5.1).
 * @param names the patterns that match the type, most specific first, such as `text/plain`, then `text/*`.
 */
function bestMatch(
  ranges: readonly (readonly string[])[],
  names: readonly string[],
): Record<'weight' | 'generality' | 'order', number> {
  for (const [generality, name] of names.entries()) {
    const order = ranges.findIndex(([range]) => range!.trim() === name);
    if (order === -1) continue;
    const weights = ranges[order]!.flatMap(
      (parameter) => /^\s*q\s*=\s*([01](?:\.\d*)?)\s*$/.exec(parameter)?.[1] ?? [],
    );
    return { weight: Math.min(1, Number(weights.at(-1) ?? 1)), generality, order };
  }
  return { weight: 0, generality: names.length, order: ranges.length };
}

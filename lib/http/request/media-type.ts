/** Parses the `Content-Type` and `Accept` headers. */

/**
 * Parses a Content-Type header into its lower-case `type/subtype` (`essence`) and its charset, if any. A
 * malformed header is not an error: the result just matches no known type.
 */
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

/**
 * Chooses text or JSON for a value, from the Accept header. The format with the higher `q` weight wins. Ties
 * go to the more specific entry, then to the one listed first, then to text.
 *
 * If the client accepts neither format, it gets text, which is more useful than a 406.
 */
export function negotiateFormat(accept = '*/*'): ValueFormat {
  if (accept === '*/*') return 'text';
  const ranges = accept
    .toLowerCase()
    .split(',')
    .map((range) => range.split(';'));
  const json = bestMatch(ranges, ['application/json', 'application/*', '*/*']);
  const text = bestMatch(ranges, ['text/plain', 'text/*', '*/*']);
  return json.weight > 0 &&
    (json.weight - text.weight || text.generality - json.generality || text.order - json.order) > 0
    ? 'json'
    : 'text';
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

/** What `Content-Type` and `Accept` say. */

/**
 * `type/subtype` in lower case, and the charset where one is given. What can't be parsed has an essence that
 * nobody knows.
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
 * Chooses how a value is shown. JSON only where the client prefers it; text in every other case, also where
 * the client accepts neither: a plain value is more use than a 406. Between equal weights the more specific
 * range wins, then the one named first.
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
    (json.weight - text.weight || text.vagueness - json.vagueness || text.order - json.order) > 0
    ? 'json'
    : 'text';
}

/**
 * The most specific range decides about a type, whatever weight others give it (RFC 9110, 12.5.1).
 * @param names the most specific first
 */
function bestMatch(
  ranges: readonly (readonly string[])[],
  names: readonly string[],
): Record<'weight' | 'vagueness' | 'order', number> {
  for (const [vagueness, name] of names.entries()) {
    const order = ranges.findIndex(([range]) => range!.trim() === name);
    if (order === -1) continue;
    const weights = ranges[order]!.flatMap(
      (parameter) => /^\s*q\s*=\s*([01](?:\.\d*)?)\s*$/.exec(parameter)?.[1] ?? [],
    );
    return { weight: Math.min(1, Number(weights.at(-1) ?? 1)), vagueness, order };
  }
  return { weight: 0, vagueness: names.length, order: ranges.length };
}

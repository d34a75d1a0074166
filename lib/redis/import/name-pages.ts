import type { Bytes } from '../evaluator/resp/reply.ts';

/** How many keys one SCAN looks at, and one pipeline reads. Redis serves no other client during a SCAN. */
export const PAGE_KEYS = 1_000;

export function* pagesOf(names: Iterable<Bytes>): Generator<readonly Bytes[], void> {
  let page: Bytes[] = [];
  for (const name of names) {
    if (page.push(name) < PAGE_KEYS) continue;
    yield page;
    page = [];
  }
  if (page.length > 0) yield page;
}

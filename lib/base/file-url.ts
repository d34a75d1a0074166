import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Returns the path in a `file:///` URL, or a text that says what was expected and shows `example`. */
export function parseFileUrl(text: string, example: string): { readonly path: string } | string {
  const expected = `an absolute path after file://, like "${example}"`;
  if (!/^file:\/\/\/[^?#]+$/.test(text) || text.includes('%00')) return expected;
  try {
    return { path: resolve(fileURLToPath(text)) };
  } catch {
    return `${expected}, with % written as %25`;
  }
}

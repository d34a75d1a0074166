/** The documents into which `--save` writes figures. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { sectionOf, withSection } from './markdown.ts';

export const DOCS_DIRECTORY = join(import.meta.dirname, '../../docs');
export const BENCHMARKS_PAGE = join(DOCS_DIRECTORY, 'benchmarks.md');
export const README_PAGE = join(import.meta.dirname, '../../README.md');
export const README_HEADING = 'How fast it is';

/**
 * Rewrites one section of a page, or appends it.
 * @param change receives the section's current text, which is empty if the section is new.
 */
export function saveSection(page: string, heading: string, change: (before: string) => string): void {
  const document = readFileSync(page, 'utf8');
  writeFileSync(page, withSection(document, heading, change(sectionOf(document, heading) ?? '')));
}

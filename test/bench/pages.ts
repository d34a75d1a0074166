/** The page into which `--save` writes figures. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { withSection } from './markdown.ts';

export const DOCS_DIRECTORY = join(import.meta.dirname, '../../docs/reference');
export const BENCHMARKS_PAGE = join(DOCS_DIRECTORY, 'benchmarks.md');

export function saveSection(heading: string, text: string): void {
  writeFileSync(BENCHMARKS_PAGE, withSection(readFileSync(BENCHMARKS_PAGE, 'utf8'), heading, text));
}

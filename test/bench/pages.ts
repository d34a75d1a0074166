/** The pages into which `--save` writes figures. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { withSection } from './markdown.ts';

export const DOCS_DIRECTORY = join(import.meta.dirname, '../../docs/reference');
const PAGES = [
  join(DOCS_DIRECTORY, 'benchmarks.md'),
  join(DOCS_DIRECTORY, 'benchmarks-redis.md'),
  join(DOCS_DIRECTORY, 'benchmark-method.md'),
  join(import.meta.dirname, 'README.md'),
];

/** @throws Error unless exactly one page has the section. */
export function pageWith(heading: string): string {
  const pages = PAGES.filter((page) => readFileSync(page, 'utf8').includes(`\n## ${heading}\n`));
  if (pages.length !== 1) {
    throw new Error(`${pages.length} pages have the section "${heading}", expected one`);
  }
  return pages[0]!;
}

export function saveSection(heading: string, text: string): void {
  const page = pageWith(heading);
  writeFileSync(page, withSection(readFileSync(page, 'utf8'), heading, text));
}

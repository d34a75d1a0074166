/** The documents into which `--save` writes figures. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { sectionOf, withSection } from './markdown.ts';

export const DOCS_DIRECTORY = join(import.meta.dirname, '../../docs');
export const BENCHMARKS_PAGE = join(DOCS_DIRECTORY, 'benchmarks.md');
export const README_PAGE = join(import.meta.dirname, '../../README.md');
export const README_HEADING = 'How fast it is';
/** The README has one paragraph of figures for each of these loads. */
const README_LOADS = ['short', 'sustained'] as const;

export function saveSummary(load: (typeof README_LOADS)[number], text: string): void {
  saveSection(README_PAGE, README_HEADING, (before) => {
    const paragraphs = before.trim().split('\n\n');
    paragraphs[README_LOADS.indexOf(load)] = text;
    return paragraphs.join('\n\n');
  });
}

/**
 * Rewrites one section of a page, or appends it.
 * @param change receives the section's current text, which is empty if the section is new.
 */
export function saveSection(page: string, heading: string, change: (before: string) => string): void {
  const document = readFileSync(page, 'utf8');
  writeFileSync(page, withSection(document, heading, change(sectionOf(document, heading) ?? '')));
}

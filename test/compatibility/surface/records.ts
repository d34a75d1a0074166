/** The recorded public surface of the last release. `release.txt` has its version, and each other file one part. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AREAS } from './surface.ts';

export const RECORDS_DIRECTORY = join(import.meta.dirname, '../../fixtures/surface');

const PARTS = [...AREAS, 'declarations'] as const;
type Part = (typeof PARTS)[number];

export interface RecordedRelease {
  /** The version in the release's package.json. */
  readonly version: string;
  /** The sorted facts of each area, and the lines of the declaration file. */
  readonly lines: Readonly<Record<Part, readonly string[]>>;
}

export function recordedRelease(): RecordedRelease {
  const read = (name: string): string[] => linesOf(readFileSync(pathOf(name), 'utf8'));
  const lines = Object.fromEntries(PARTS.map((part) => [part, read(part)])) as Record<Part, string[]>;
  return { version: read('release')[0]!, lines };
}

export function writeRecord({ version, lines }: RecordedRelease): void {
  for (const [name, content] of Object.entries({ ...lines, release: [version] })) {
    writeFileSync(pathOf(name), content.map((line) => `${line}\n`).join(''));
  }
}

export function linesOf(text: string): string[] {
  return text === '' ? [] : text.replace(/\n$/, '').split('\n');
}

function pathOf(name: string): string {
  return join(RECORDS_DIRECTORY, `${name}.txt`);
}

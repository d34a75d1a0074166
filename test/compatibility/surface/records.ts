/**
 * The public surfaces of the recorded releases. `releases.txt` lists their versions. Each other file holds one
 * part of the surface for all releases together, in the form that `merged-lines.ts` describes.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { compareVersions, linesOfRelease, mergeLines } from './merged-lines.ts';
import { AREAS } from './surface.ts';

export const RECORDS_DIRECTORY = join(import.meta.dirname, '../../fixtures/surface');

const PARTS = [...AREAS, 'declarations'] as const;
type Part = (typeof PARTS)[number];

export interface RecordedRelease {
  /** The version in the release's package.json, such as `0.18.0`. */
  readonly version: string;
  /** The sorted facts of each area, and the lines of the declaration file. */
  readonly lines: Readonly<Record<Part, readonly string[]>>;
}

/** Lists the recorded releases, oldest first. */
export function recordedReleases(directory = RECORDS_DIRECTORY): RecordedRelease[] {
  const read = (name: string): string[] => linesOf(readFileSync(join(directory, `${name}.txt`), 'utf8'));
  const merged = PARTS.map((part) => [part, read(part)] as const);
  return read('releases').map((version) => ({
    version,
    lines: Object.fromEntries(
      merged.map(([part, lines]) => [part, linesOfRelease(lines, version)]),
    ) as Record<Part, string[]>,
  }));
}

/** Replaces the records in `directory` with those of these releases. */
export function writeRecords(releases: readonly RecordedRelease[], directory = RECORDS_DIRECTORY): void {
  const sorted = releases.toSorted((one, other) => compareVersions(one.version, other.version));
  const files = new Map<string, readonly string[]>(
    PARTS.map((part) => [
      part,
      mergeLines(sorted.map(({ version, lines }) => ({ version, lines: lines[part] }))),
    ]),
  );
  files.set(
    'releases',
    sorted.map(({ version }) => version),
  );
  for (const [name, lines] of files) {
    writeFileSync(join(directory, `${name}.txt`), lines.map((line) => `${line}\n`).join(''));
  }
}

export function linesOf(text: string): string[] {
  return text === '' ? [] : text.replace(/\n$/, '').split('\n');
}

/**
 * A public surface is a list of facts for each area. A fact is one line of text, such as `shiplog get --json`,
 * and a detail of a fact begins with that fact. A record stores each area in a text file.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const AREAS = [
  'chart',
  'codes',
  'commands',
  'exports',
  'json',
  'metrics',
  'openapi',
  'options',
] as const;

export type Area = (typeof AREAS)[number];
export type Surface = Readonly<Record<Area, readonly string[]>>;

export function readRecord(directory: string, area: Area): string[] {
  return readFileSync(join(directory, `${area}.txt`), 'utf8')
    .split('\n')
    .filter(Boolean);
}

export function writeRecord(directory: string, surface: Surface): void {
  for (const area of AREAS) {
    const lines = [...new Set(surface[area])].toSorted().map((fact) => `${fact}\n`);
    writeFileSync(join(directory, `${area}.txt`), lines.join(''));
  }
}

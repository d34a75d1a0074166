/** Reads the commands of the operator's pages, and adapts them to a test's site. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT } from '../../deployment/package/user-machine.ts';
import { BUCKET_ORIGIN } from './site-bucket.ts';

const PAGES = [
  'docs/operate/production.md',
  'docs/operate/operations.md',
  'docs/operate/incidents.md',
  'docs/operate/security.md',
];
const SECTIONS = PAGES.flatMap((page) => readFileSync(join(PROJECT, page), 'utf8').split(/^#{2,} /m));

/** Returns the lines that the operator types under a heading, as they stand there. */
export function linesUnder(heading: string): readonly string[] {
  const section = SECTIONS.find((text) => text.startsWith(`${heading}\n`)) ?? '';
  const lines = [...section.matchAll(/^ *\$ (.+)$/gm)].map(([, line]) => line!);
  if (lines.length === 0) throw new Error(`The manual has no commands under "${heading}"`);
  return lines;
}

/** Replaces Amazon S3 by the site's MinIO. */
export function withSiteBucket(line: string): string {
  return line.replace('region=eu-west-1', `endpoint=${BUCKET_ORIGIN}`);
}

/** Reads the commands of the operator's pages, and adapts them to a test's site. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT } from '../../deployment/package/user-machine.ts';
import { BUCKET_ORIGIN } from './site-bucket.ts';

const PAGES = ['production', 'machines', 'restore', 'certificates'];
const SECTIONS = PAGES.flatMap((name) => {
  const page = readFileSync(join(PROJECT, `docs/operate/${name}.md`), 'utf8');
  // After the title, a line that begins with a single # is a command for root.
  return page.replace(/^# /, '').split(/^#{2,} /m);
});

/** Returns the lines that the operator types under a heading. The site has its command in `bin/`, not on its PATH. */
export function linesUnder(heading: string): readonly string[] {
  const section = SECTIONS.find((text) => text.startsWith(`${heading}\n`)) ?? '';
  const lines = [...section.matchAll(/^ *\$ (.+)$/gm)].map(([, line]) =>
    line!.replace(/^shiplog /, 'bin/shiplog '),
  );
  if (lines.length === 0) throw new Error(`The manual has no commands under "${heading}"`);
  return lines;
}

/** Replaces Amazon S3 by the site's MinIO. */
export function withSiteBucket(line: string): string {
  return line.replace('region=eu-west-1', `endpoint=${BUCKET_ORIGIN}`);
}

/** `npm run record-surface [-- COMMIT]` records the public surface of a commit, or of the working tree. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Checkout, WORKING_TREE } from './checkout.ts';
import { declarationsOf } from './declarations/package-declarations.ts';
import { extractSurface } from './extract-surface.ts';
import type { Manifest } from './facts/export-facts.ts';
import { RECORDS_DIRECTORY, linesOf, recordedReleases, writeRecords } from './records.ts';
import { AREAS, type Area } from './surface.ts';

const scratch = mkdtempSync(join(tmpdir(), 'shiplog-record-'));
try {
  const commit = process.argv[2];
  await record(new Checkout(commit === undefined ? WORKING_TREE : checkOut(commit)));
} finally {
  rmSync(scratch, { recursive: true, force: true });
}

function checkOut(commit: string): string {
  const directory = join(scratch, 'checkout');
  const archive = join(scratch, 'checkout.tar');
  mkdirSync(directory);
  execFileSync('git', ['-C', WORKING_TREE, 'archive', '--output', archive, commit]);
  execFileSync('tar', ['-xf', archive, '-C', directory]);
  symlinkSync(join(WORKING_TREE, 'node_modules'), join(directory, 'node_modules'));
  return directory;
}

async function record(checkout: Checkout): Promise<void> {
  const { version } = checkout.document('package.json') as Manifest;
  const releases = recordedReleases();
  if (releases.some((release) => release.version === version)) {
    console.error(
      `${version} is recorded already. Set a new version, or delete its line from ` +
        `${RECORDS_DIRECTORY}/releases.txt and name the release's commit.`,
    );
    process.exitCode = 1;
    return;
  }
  const surface = await extractSurface(checkout);
  const facts = Object.fromEntries(AREAS.map((area) => [area, [...new Set(surface[area])].toSorted()]));
  const declarations = linesOf(await declarationsOf(checkout.directory));
  writeRecords([...releases, { version, lines: { ...(facts as Record<Area, string[]>), declarations } }]);
  console.log(`Recorded ${version} in ${RECORDS_DIRECTORY}`);
}

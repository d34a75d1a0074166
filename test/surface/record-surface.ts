/** `npm run record-surface [-- COMMIT]` records the public surface of a commit, or of the working tree. */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Checkout, WORKING_TREE } from './checkout.ts';
import { recordDeclarations } from './declarations/record-declarations.ts';
import { extractSurface } from './extract-surface.ts';
import type { Manifest } from './facts/export-facts.ts';
import { RECORDS_DIRECTORY } from './records.ts';
import { writeRecord } from './surface.ts';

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
  const directory = join(RECORDS_DIRECTORY, version);
  if (existsSync(directory)) {
    console.error(
      `${directory} exists. Set a new version, or delete the folder and name the release's commit.`,
    );
    process.exitCode = 1;
    return;
  }
  // The record begins as a draft, so that a failure leaves no incomplete record behind.
  const draft = join(scratch, 'record');
  mkdirSync(draft);
  writeRecord(draft, await extractSurface(checkout));
  await recordDeclarations(checkout.directory, draft);
  cpSync(draft, directory, { recursive: true });
  console.log(`Recorded ${directory}`);
}

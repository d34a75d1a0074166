/**
 * `npm run test:machines` runs the manual's steps on emulated Debian machines, under systemd and Docker.
 *
 *   node test/deployment/machines/main.ts [mocha option…]
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { bundleArchive } from '../../support/release-bundle.ts';
import { missingOf } from '../../support/requires.ts';
import { containerBase, guestImage, previousRelease } from './images/images.ts';

/** The suite with the most faults comes first, so that a failing run says so early. */
const SUITES = ['systemd', 'upgrade', 'docker'];
const TEST_TIMEOUT = '45m';

const missing = missingOf([
  'root',
  'curl',
  'ip',
  'micromamba',
  'minio',
  'mkfs.ext4',
  'mmdebstrap',
  'openssl',
  'qemu-img',
  'qemu-system-x86_64',
  'ssh',
]);
if (missing.length > 0) {
  console.error(`These tests need ${missing.join(', ')}.`);
  process.exit(2);
}

await Promise.all([guestImage(), containerBase(), previousRelease(), bundleArchive()]);

const suites = SUITES.map((name) => join(import.meta.dirname, `${name}.suite.ts`));
const mocha = ['mocha', ...suites, '--timeout', TEST_TIMEOUT, ...process.argv.slice(2)];
// From here on, the tests have a network of their own, without a way out.
process.exitCode = spawnSync('unshare', ['--net', ...mocha], { stdio: 'inherit' }).status ?? 1;

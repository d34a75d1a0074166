/**
 * `npm run test:machines` runs the manual's steps on emulated Debian machines, under systemd, Docker
 * and Kubernetes.
 *
 *   node test/deployment/machines/main.ts [mocha option…]
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { bundleArchive } from '../../support/release-bundle.ts';
import { missingOf } from '../../support/requires.ts';
import { containerBase, guestImage, kubernetesDisk, previousRelease } from './images/images.ts';

/** The suite with the most faults comes first, so that a failing run says so early. */
const SUITES = ['systemd', 'upgrade', 'docker', 'kubernetes'];
const TEST_TIMEOUT = '45m';

const missing = missingOf([
  'root',
  'buildah',
  'curl',
  'etcd',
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
await kubernetesDisk();

const suites = SUITES.map((name) => join(import.meta.dirname, `${name}.suite.ts`));
const mocha = ['mocha', ...suites, '--timeout', TEST_TIMEOUT, ...process.argv.slice(2)];
// From here on, the tests have a network of their own, without a way out, and their own resolv.conf.
process.exitCode = spawnSync('unshare', ['--net', '--mount', ...mocha], { stdio: 'inherit' }).status ?? 1;

import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';

import Mocha from 'mocha';

/**
 * What some tests need of the machine, and the Debian package that brings it. `root` is no tool but is
 * asked for in the same way: mounting a file system or tracing another process takes it. So is `linux`, for
 * a test that reads /proc or uses a loopback address other than 127.0.0.1.
 */
const packageOf = {
  actionlint: undefined,
  bash: 'bash',
  buildah: 'buildah',
  bsdtar: 'libarchive-tools',
  celery: undefined,
  'chromium-headless-shell': 'chromium-headless-shell',
  chrt: 'util-linux',
  curl: 'curl',
  'django-admin': undefined,
  etcd: 'etcd-server',
  fish: 'fish',
  fsfreeze: 'util-linux',
  gcc: 'gcc libc6-dev',
  go: 'golang-go',
  haproxy: 'haproxy',
  helm: undefined,
  ip: 'iproute2',
  'kube-apiserver': undefined,
  'kube-controller-manager': undefined,
  kvrocks: undefined,
  linux: undefined,
  losetup: 'mount',
  micromamba: undefined,
  minio: undefined,
  'mkfs.btrfs': 'btrfs-progs',
  'mkfs.ext4': 'e2fsprogs',
  'mkfs.xfs': 'xfsprogs',
  mmdebstrap: 'mmdebstrap',
  mount: 'mount',
  nft: 'nftables',
  nginx: 'nginx',
  openssl: 'openssl',
  perl: 'perl-base',
  php: 'php-cli php-redis php-illuminate-cache php-illuminate-redis php-symfony-cache php-symfony-lock php-illuminate-queue php-illuminate-events php-symfony-messenger php-symfony-redis-messenger',
  postgres: undefined,
  prlimit: 'util-linux',
  prometheus: 'prometheus',
  promtool: 'prometheus',
  python3: 'python3',
  'qemu-aarch64': 'qemu-user libc6-arm64-cross libstdc++6-arm64-cross',
  'qemu-img': 'qemu-utils',
  'qemu-system-x86_64': 'qemu-system-x86',
  'redis-server': 'redis-server',
  root: undefined,
  script: 'bsdutils',
  sidekiq: 'ruby-sidekiq',
  spin: 'spin',
  ss: 'iproute2',
  ssh: 'openssh-client',
  strace: 'strace',
  'systemd-analyze': 'systemd',
  'systemd-sysusers': 'systemd',
  traefik: undefined,
  'valkey-server': undefined,
  webdis: 'webdis',
  wrk: 'wrk',
  zsh: 'zsh',
} as const;

export type Requirement = keyof typeof packageOf;

/** Other systems lack these programs, or have a different program of the same name. */
const LINUX_ONLY: ReadonlySet<Requirement> = new Set([
  'chrt',
  'fsfreeze',
  'ip',
  'linux',
  'losetup',
  'mount',
  'nft',
  'prlimit',
  'qemu-aarch64',
  'script',
  'ss',
  'strace',
  'systemd-analyze',
  'systemd-sysusers',
]);

/** Debian 12 lacks these programs. Each comes with the named package of conda-forge. */
const condaPackageOf: Partial<Record<Requirement, string>> = {
  actionlint: 'actionlint',
  celery: 'celery',
  'django-admin': 'django redis-py pyrate-limiter',
  helm: 'kubernetes-helm',
  'kube-apiserver': 'kubernetes-server',
  'kube-controller-manager': 'kubernetes-server',
  kvrocks: 'kvrocks',
  minio: 'minio-server',
  postgres: 'postgresql',
  'valkey-server': 'valkey-server',
};

/**
 * Call first in a test or a `before` hook: `requires(this, 'strace', 'root')`.
 *
 * Where something is missing, the tests are skipped and their titles say what is missing. Under CI=true on
 * Linux they fail instead: there a silent skip would pass for a test that ran.
 *
 * @throws Error under CI on Linux, naming each missing tool and the package to install.
 */
export function requires(context: Mocha.Context, ...requirements: readonly Requirement[]): void {
  const missing = missingOf(requirements);
  if (missing.length === 0) return;

  const reason = `needs ${missing.join(', ')}`;
  if (isCi() && process.platform === 'linux') throw new Error(`this test ${reason}`);
  skipNaming(context, reason);
}

/**
 * Skips the tests, and their titles say why. For what no package brings, so that it is no failure under CI
 * either.
 */
export function skipNaming(context: Mocha.Context, reason: string): never {
  for (const test of testsUnder(context)) test.title = `${test.title} (skipped: ${reason})`;
  return context.skip();
}

/** What is not there, in words that name the package to install. For programs that are no tests. */
export function missingOf(requirements: readonly Requirement[]): readonly string[] {
  if (process.platform !== 'linux' && requirements.some((each) => LINUX_ONLY.has(each))) return ['Linux'];
  return requirements.filter((requirement) => !isPresent(requirement)).map(describeRequirement);
}

/** In a hook the whole suite is skipped, in a test only that one. */
function testsUnder(context: Mocha.Context): readonly Mocha.Runnable[] {
  const runnable = context.test;
  if (!(runnable instanceof Mocha.Hook)) return runnable ? [runnable] : [];

  const tests: Mocha.Runnable[] = [];
  runnable.parent?.eachTest((test) => tests.push(test));
  return tests;
}

function describeRequirement(requirement: Requirement): string {
  const condaPackage = condaPackageOf[requirement];
  if (condaPackage !== undefined) return `${requirement} (${condaPackage} from conda-forge)`;
  const debianPackage = packageOf[requirement];
  return debianPackage === undefined || process.platform !== 'linux'
    ? requirement
    : `${requirement} (apt-get install ${debianPackage})`;
}

function isPresent(requirement: Requirement): boolean {
  if (requirement === 'linux') return process.platform === 'linux';
  return requirement === 'root' ? process.getuid?.() === 0 : isExecutableOnPath(requirement);
}

function isExecutableOnPath(name: string): boolean {
  // Debian keeps mkfs.ext4 and losetup in sbin, which is not on every user's PATH.
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin', '/sbin'];
  return folders.some((folder) => {
    try {
      accessSync(join(folder, name), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

function isCi(): boolean {
  const value = process.env['CI'] ?? '';
  return value !== '' && value !== '0' && value !== 'false';
}

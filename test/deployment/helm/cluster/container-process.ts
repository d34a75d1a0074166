/**
 * A command in namespaces of its own, as in a container: it is process 1, has no capabilities, and sees only
 * its root directory and its mounts. The mounts end with the process, and the machine never sees them.
 */
import { lstatSync, mkdirSync, readlinkSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { TestProcess } from '../../../support/test-process.ts';

export interface Mount {
  readonly source: string;
  readonly target: string;
  readonly isReadOnly: boolean;
}

export interface ContainerOptions {
  /** The container's root directory. Files that are already there stay. */
  readonly root: string;
  readonly isRootReadOnly: boolean;
  readonly mounts: readonly Mount[];
  /** The prefix that makes a command run in the pod's network namespace. */
  readonly launcher: readonly string[];
  readonly hostname: string;
  readonly user: number;
  /** The first group is the primary one. */
  readonly groups: readonly number[];
  readonly command: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  readonly onOutput: (text: string) => void;
}

/** The machine's own programs and libraries stand in for a base image. */
const SYSTEM_PATHS = ['/usr', '/bin', '/sbin', '/lib', '/lib64', '/dev'];
const SET_UP = 'mount --all --fstab "$1" && echo "$2" >/proc/sys/kernel/hostname && shift 2 && exec "$@"';

export class ContainerProcess extends TestProcess {
  constructor(options: ContainerOptions) {
    const { root, launcher, hostname, user, groups, command, variables } = options;
    const fstabFile = `${root}.fstab`;
    writeFileSync(fstabFile, prepareMounts(options));

    const identity = [`--reuid=${user}`, `--regid=${groups[0]}`, `--groups=${groups.join(',')}`];
    // Each of these programs executes the next. The kernel kills the container if the test's process ends.
    const programs = [
      launcher,
      ['unshare', '--mount', '--uts', '--pid', '--fork', '--kill-child'],
      ['sh', '-c', SET_UP, 'sh', fstabFile, hostname],
      ['unshare', `--root=${root}`],
      ['setpriv', ...identity, '--bounding-set=-all', '--no-new-privs', '--pdeathsig=keep'],
      ['env', '-i', ...Object.entries(variables).map(([name, value]) => `${name}=${value}`)],
      command,
    ];
    // The container gets a process group to signal, because `unshare` does not pass signals on.
    super(['setpriv', '--pdeathsig=KILL', ...programs.flat()], { detached: true });
    for (const stream of [this.child.stdout!, this.child.stderr!]) stream.on('data', options.onOutput);
  }
}

/** Creates the mount points under the root, and returns the text of an fstab file. */
function prepareMounts({ root, isRootReadOnly, mounts }: ContainerOptions): string {
  const systemMounts: Mount[] = [];
  for (const path of SYSTEM_PATHS) {
    const stats = lstatSync(path, { throwIfNoEntry: false });
    if (stats?.isDirectory()) systemMounts.push({ source: path, target: path, isReadOnly: true });
    if (stats?.isSymbolicLink() && !lstatSync(join(root, path), { throwIfNoEntry: false })) {
      symlinkSync(readlinkSync(path), join(root, path));
    }
  }

  const entries = [[root, root, 'none', bindOptions(isRootReadOnly)]];
  // Outer mounts come first. Otherwise a volume at /tmp would hide a program that is mounted under /tmp.
  const ordered = [...systemMounts, ...mounts].toSorted(
    (one, other) => one.target.length - other.target.length,
  );
  for (const { source, target, isReadOnly } of ordered) {
    const outer = mounts.find((each) => target.startsWith(`${each.target}/`)) ?? {
      source: root,
      target: '/',
    };
    createMountPoint(join(outer.source, relative(outer.target, target)), source);
    entries.push([source, join(root, target), 'none', bindOptions(isReadOnly)]);
  }
  mkdirSync(join(root, 'proc'), { recursive: true });
  entries.push(['proc', join(root, 'proc'), 'proc', 'defaults']);
  return entries.map((fields) => `${fields.map(escapeSpaces).join(' ')}\n`).join('');
}

function createMountPoint(path: string, source: string): void {
  mkdirSync(dirname(path), { recursive: true });
  if (statSync(source).isDirectory()) mkdirSync(path, { recursive: true });
  else writeFileSync(path, '', { flag: 'a' });
}

function bindOptions(isReadOnly: boolean): string {
  return isReadOnly ? 'bind,ro' : 'bind';
}

function escapeSpaces(field: string): string {
  return field.replaceAll(' ', '\\040');
}

/** Finds a memory limit above the process's own cgroup, such as that of a systemd slice. Node.js sees only its own. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path/posix';

/**
 * Returns the lowest limit of the process's cgroup and its ancestors, or Infinity.
 * @param root stands in for `/` in tests.
 */
export function cgroupLimitBytes(root = '/'): number {
  const find = (pattern: RegExp, ...path: string[]) => pattern.exec(textOf(join(root, ...path)))?.[1];
  // A container may see its group as the root of the mount, under whatever path. So the walk includes the root.
  const groupsOf = (pattern: RegExp) => withAncestors(find(pattern, 'proc/self/cgroup') ?? '/');
  const version1 = groupsOf(/^\d+:memory:(\/.*)$/m).map((group) =>
    find(/^hierarchical_memory_limit (\d+)$/m, 'sys/fs/cgroup/memory', group, 'memory.stat'),
  );
  const version2 = groupsOf(/^0::(\/.*)$/m).flatMap((group) =>
    ['memory.max', 'memory.high'].map((file) => find(/^(\d+)$/m, 'sys/fs/cgroup', group, file)),
  );
  return Math.min(...[...version1, ...version2].map((bytes) => Number(bytes ?? Infinity)));
}

function withAncestors(group: string): readonly string[] {
  return group === '/' ? [group] : [group, ...withAncestors(dirname(group))];
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    // The system has no such cgroup, or hides it.
    return '';
  }
}

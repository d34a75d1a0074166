/**
 * Gives some tests a network of their own. Chromium aborts its requests whenever an address of the machine
 * changes, and other tests add and remove network interfaces. The manual's commands use fixed ports, on which
 * a developer's own cluster may listen.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

const LAUNCHER = ['unshare', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'] as const;

/** Returns the words to put before the command that runs these files. Without root, there are none. */
export function launcherFor(paths: readonly string[]): readonly string[] {
  if (!paths.some(usesBrowser) && !paths.every(typesManual)) return [];
  const [program, ...args] = LAUNCHER;
  return spawnSync(program, [...args, 'true']).status === 0 ? LAUNCHER : [];
}

function typesManual(path: string): boolean {
  return path.endsWith('test/repository/docs/docs.test.ts');
}

function usesBrowser(path: string): boolean {
  return /requires\(.*'chromium-headless-shell'/.test(readFileSync(path, 'utf8'));
}

/**
 * Prepares a file for memory mapping on btrfs. Because of copy-on-write, changing a mapped file on a full
 * disk kills the process with SIGBUS. Turning copy-on-write off prevents that, but only on Linux 6.17 or
 * newer.
 */
import { spawnSync } from 'node:child_process';
import { closeSync, openSync, rmSync, statfsSync } from 'node:fs';
import { dirname } from 'node:path';

const BTRFS = 0x9123683e;

/**
 * On btrfs, replaces the file with an empty one, and turns copy-on-write off if `chattr` is installed. On
 * other file systems it does not even create the file.
 */
export function makeInPlaceFile(path: string): void {
  if (process.platform !== 'linux' || statfsSync(dirname(path)).type !== BTRFS) return;
  rmSync(path, { force: true });
  closeSync(openSync(path, 'wx', 0o600));
  // btrfs honours the no-copy-on-write attribute only if it is set while the file is empty.
  spawnSync('chattr', ['+C', path], { stdio: 'ignore' });
}

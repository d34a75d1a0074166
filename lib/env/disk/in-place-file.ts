/**
 * btrfs brings every change to new blocks. So where the disk is full, a change to a file that is mapped into
 * memory ends the process with SIGBUS; unless the file is marked to be overwritten in place, and Linux is
 * 6.17 or newer.
 */
import { spawnSync } from 'node:child_process';
import { closeSync, openSync, rmSync, statfsSync } from 'node:fs';
import { dirname } from 'node:path';

const BTRFS = 0x9123683e;

/**
 * Makes the file anew on btrfs, and elsewhere does nothing: who maps it makes it there. Without `chattr`, it
 * is a file as any other.
 */
export function makeInPlaceFile(path: string): void {
  if (process.platform !== 'linux' || statfsSync(dirname(path)).type !== BTRFS) return;
  rmSync(path, { force: true });
  closeSync(openSync(path, 'wx', 0o600));
  // Only an empty file can be marked.
  spawnSync('chattr', ['+C', path], { stdio: 'ignore' });
}

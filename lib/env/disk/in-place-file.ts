/**
 * Prepares a file for memory mapping on btrfs.
 *
 * btrfs writes every change to a new block (copy-on-write). If the disk is full, changing a memory-mapped
 * file therefore kills the process with SIGBUS. Turning off copy-on-write for the file prevents that, but
 * only on Linux 6.17 or newer.
 */
import { spawnSync } from 'node:child_process';
import { closeSync, openSync, rmSync, statfsSync } from 'node:fs';
import { dirname } from 'node:path';

const BTRFS = 0x9123683e;

/**
 * On btrfs, replaces the file with an empty one that has copy-on-write turned off. If `chattr` is not
 * installed, copy-on-write stays on.
 *
 * On other file systems this does nothing, and does not create the file.
 */
export function makeInPlaceFile(path: string): void {
  if (process.platform !== 'linux' || statfsSync(dirname(path)).type !== BTRFS) return;
  rmSync(path, { force: true });
  closeSync(openSync(path, 'wx', 0o600));
  // btrfs honours the no-copy-on-write attribute only if it is set while the file is empty.
  spawnSync('chattr', ['+C', path], { stdio: 'ignore' });
}

/**
 * Prepares a file for memory mapping on btrfs. btrfs writes every change to new blocks (copy-on-write). On a
 * full disk there are none, so changing a memory-mapped file kills the process with SIGBUS. This is avoided
 * only if copy-on-write is off for the file and Linux is 6.17 or newer.
 */
import { spawnSync } from 'node:child_process';
import { closeSync, openSync, rmSync, statfsSync } from 'node:fs';
import { dirname } from 'node:path';

const BTRFS = 0x9123683e;

/**
 * On btrfs, recreates the file empty with copy-on-write turned off, provided that `chattr` is installed. On
 * other file systems this does nothing, and the code that maps the file creates it.
 */
export function makeInPlaceFile(path: string): void {
  if (process.platform !== 'linux' || statfsSync(dirname(path)).type !== BTRFS) return;
  rmSync(path, { force: true });
  closeSync(openSync(path, 'wx', 0o600));
  // btrfs honours the no-copy-on-write attribute only if it is set while the file is empty.
  spawnSync('chattr', ['+C', path], { stdio: 'ignore' });
}

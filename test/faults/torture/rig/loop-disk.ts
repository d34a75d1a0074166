/**
 * A file system of its own, in a file on the real disk, that may be filled, break or lose its power without
 * harm to others.
 */
import { execFile } from 'node:child_process';
import { closeSync, mkdirSync, openSync, rmSync, rmdirSync, statfsSync, writeSync } from 'node:fs';
import { promisify } from 'node:util';

import type { Requirement } from '../../../support/requires.ts';
import type { Workbench } from './workbench.ts';

const run = promisify(execFile);

const COMMAND_TIMEOUT_MS = 30_000;
const UNMOUNT_ATTEMPTS_MAX = 50;

const PIECE = Buffer.alloc(4_096, 'x');
const PIECEWISE_BYTES = 1024 * 1024;
const ALLOCATION_ATTEMPTS = 5;

const MAKE = {
  // No space that only root may use: nodes here are root.
  ext4: ['mkfs.ext4', '-q', '-F', '-m', '0'],
  xfs: ['mkfs.xfs', '-q', '-f'],
  btrfs: ['mkfs.btrfs', '-q', '-f'],
} as const;

export type FileSystem = keyof typeof MAKE;

/** What a `LoopDisk` with ext4 needs. */
export const LOOP_DISK_REQUIREMENTS: readonly Requirement[] = ['root', 'losetup', 'mkfs.ext4', 'mount'];

export interface LoopDiskOptions {
  readonly fileSystem?: FileSystem;
  /** For `truncate`. */
  readonly size?: string;
}

export class LoopDisk {
  readonly mountPoint: string;
  readonly fileSystem: FileSystem;
  readonly #image: string;
  readonly #workbench: Workbench;

  private constructor(workbench: Workbench, name: string, fileSystem: FileSystem) {
    this.#workbench = workbench;
    this.#image = workbench.path(`${name}.img`);
    this.mountPoint = workbench.path(name);
    this.fileSystem = fileSystem;
  }

  /** @throws Error where the kernel does not have the file system. */
  static async make(
    workbench: Workbench,
    name: string,
    { fileSystem = 'ext4', size = '2G' }: LoopDiskOptions = {},
  ): Promise<LoopDisk> {
    const disk = new LoopDisk(workbench, name, fileSystem);
    await command('truncate', ['--size', size, disk.#image]);
    const [program, ...args] = MAKE[fileSystem];
    await command(program, [...args, disk.#image]);
    await disk.#mount();
    return disk;
  }

  /** As `/dev/loop0`; another one after each mount. */
  async device(): Promise<string> {
    return (await command('findmnt', ['--noheadings', '--output', 'SOURCE', this.mountPoint])).trim();
  }

  get freeBytes(): number {
    const { bavail, bsize } = statfsSync(this.mountPoint);
    return bavail * bsize;
  }

  /** Takes all space but `headroomBytes`, until `makeRoom`. */
  async fill(headroomBytes: number): Promise<void> {
    await this.#allocateAllBut(headroomBytes + PIECEWISE_BYTES);
    // The rest piece by piece, since the file system needs some of it for itself.
    const ballast = openSync(this.#ballast, 'a');
    try {
      while (this.freeBytes > headroomBytes) writeSync(ballast, PIECE);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
    } finally {
      closeSync(ballast);
    }
  }

  /** A running node may take some of the free space after it was measured. Then it is measured again. */
  async #allocateAllBut(leftBytes: number): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      const length = String(Math.max(1, this.freeBytes - leftBytes));
      try {
        await command('fallocate', ['--length', length, this.#ballast]);
        return;
      } catch (error) {
        if (attempt === ALLOCATION_ATTEMPTS || !String(error).includes('No space left')) throw error;
        await command('truncate', ['--size', '0', this.#ballast]);
      }
    }
  }

  makeRoom(): void {
    rmSync(this.#ballast, { force: true });
  }

  /** As the kernel does by itself after an error of the disk: from now on nobody can change anything. */
  async turnReadOnly(): Promise<void> {
    await command('mount', ['-o', 'remount,abort', this.mountPoint]);
  }

  /** After whatever happened to it, when no process uses it any more. */
  async mountAgain(): Promise<void> {
    await this.#unmount();
    await this.#mount();
  }

  get #ballast(): string {
    return `${this.mountPoint}/ballast`;
  }

  async #mount(): Promise<void> {
    mkdirSync(this.mountPoint);
    await command('mount', ['-t', this.fileSystem, '-o', 'loop', this.#image, this.mountPoint]).catch(
      (error: Error) => {
        throw error.message.includes('unknown filesystem type')
          ? new Error(`the kernel of this machine has no ${this.fileSystem}`, { cause: error })
          : error;
      },
    );
    this.#workbench.addMount(this.mountPoint);
  }

  async #unmount(): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        await command('umount', [this.mountPoint]);
        break;
      } catch (error) {
        // The kernel may still be closing the files of the process that was killed.
        if (attempt === UNMOUNT_ATTEMPTS_MAX) throw error;
      }
    }
    this.#workbench.removeMount(this.mountPoint);
    // A mount namespace that began meanwhile has a copy of the mount, and the next mount would get that same
    // broken file system. Removing the mount point detaches all copies.
    rmdirSync(this.mountPoint);
  }
}

/** @returns what it wrote. */
export async function command(program: string, args: readonly string[]): Promise<string> {
  const path = `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin`;
  const { stdout } = await run(program, args, {
    timeout: COMMAND_TIMEOUT_MS,
    env: { ...process.env, PATH: path },
  });
  return stdout;
}

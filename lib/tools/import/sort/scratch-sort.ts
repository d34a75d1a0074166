/** The external sort of a command. Its file is in a directory that other users may share. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { RealDisk } from '../../../env/disk/real-disk.ts';
import { ExternalSort } from '../../../env/sort/external-sort.ts';
import { RunFile } from '../../../env/sort/run-file.ts';
import { describeSystemError } from '../../../env/system-error.ts';
import type { Variables } from '../../../env/variables.ts';

/** /var/tmp comes first, because many systems keep /tmp in memory. */
const DEFAULT_DIRECTORIES = ['/var/tmp', '/tmp'];

export interface ScratchFlags {
  readonly scratchDir?: string;
}

export interface SortOptions {
  /** The directory for the scratch file. */
  readonly directory?: string | undefined;
  readonly runBytes?: number;
}

/** Returns the directory that the user has chosen for scratch files, if any. */
export function scratchDirectoryOf(variables: Variables, { scratchDir }: ScratchFlags): string | undefined {
  return scratchDir ?? (variables['TMPDIR'] || undefined);
}

/** The scratch file can't be created, or can't grow. */
export class ScratchError extends Error {
  constructor(directory: string, cause: unknown) {
    const systemError = (cause as Error).cause ?? cause;
    const { message } = describeSystemError(systemError as Error, 'write a temporary file in', directory);
    super(`${message}. --scratch-dir sets the directory for sorting`, { cause });
  }
}

export class ScratchSort extends ExternalSort {
  #directory = '';

  constructor({ directory, runBytes }: SortOptions = {}) {
    super(() => this.#createFile(directory === undefined ? DEFAULT_DIRECTORIES : [directory]), runBytes);
  }

  /** @throws ScratchError. The sort then still has all its records. */
  override async spill(): Promise<void> {
    try {
      await super.spill();
    } catch (error) {
      throw error instanceof ScratchError ? error : new ScratchError(this.#directory, error);
    }
  }

  async #createFile(directories: readonly string[]): Promise<RunFile> {
    let failure: ScratchError | undefined;
    for (this.#directory of directories) {
      try {
        return await createPrivateFile(this.#directory);
      } catch (error) {
        failure ??= new ScratchError(this.#directory, error);
      }
    }
    throw failure!;
  }
}

/** The file begins in a new folder, so that no other user can put a link in its place. */
async function createPrivateFile(directory: string): Promise<RunFile> {
  const disk = new RealDisk();
  const folder = mkdtempSync(join(directory, 'shiplog-sort-'));
  try {
    return await RunFile.create({ disk, path: join(folder, 'runs') });
  } finally {
    // NFS keeps an open file under a hidden name until it is closed. Only the empty folder then stays behind.
    await disk.remove(folder).catch(() => {});
  }
}

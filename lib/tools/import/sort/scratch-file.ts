/**
 * A temporary file that has no name. Other users can't open it, and the system frees it when the process ends,
 * even by SIGKILL.
 */
import { closeSync, mkdtempSync, openSync, readSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { assert } from '../../../base/errors.ts';
import { describeSystemError } from '../../../env/system-error.ts';
import type { Variables } from '../../../env/variables.ts';

/** /var/tmp comes first, because many systems keep /tmp in memory. */
const DEFAULT_DIRECTORIES = ['/var/tmp', '/tmp'];

export interface ScratchFlags {
  readonly scratchDir?: string;
}

/** Returns the directory that the user has chosen for scratch files, if any. */
export function scratchDirectoryOf(variables: Variables, { scratchDir }: ScratchFlags): string | undefined {
  return scratchDir ?? (variables['TMPDIR'] || undefined);
}

/** The scratch file can't be created, or can't grow. */
export class ScratchError extends Error {
  constructor(directory: string, cause: unknown) {
    const { message } = describeSystemError(cause as Error, 'write a temporary file in', directory);
    super(`${message}. --scratch-dir sets the directory for sorting`, { cause });
  }
}

export class ScratchFile {
  readonly #descriptor: number;
  readonly #directory: string;
  #sizeBytes = 0;

  /** @throws ScratchError */
  static create(directory: string | undefined): ScratchFile {
    let failure: ScratchError | undefined;
    for (const candidate of directory === undefined ? DEFAULT_DIRECTORIES : [directory]) {
      try {
        return new ScratchFile(candidate);
      } catch (error) {
        failure ??= new ScratchError(candidate, error);
      }
    }
    throw failure!;
  }

  private constructor(directory: string) {
    this.#directory = directory;
    const folder = mkdtempSync(join(directory, 'shiplog-sort-'));
    try {
      this.#descriptor = openSync(join(folder, 'runs'), 'wx+', 0o600);
    } finally {
      removeFolder(folder);
    }
  }

  /**
   * Returns the offset at which the bytes begin.
   * @throws ScratchError, after which the earlier bytes can still be read.
   */
  append(bytes: Buffer): number {
    const offset = this.#sizeBytes;
    try {
      for (let done = 0; done < bytes.length;) {
        done += writeSync(this.#descriptor, bytes, done, bytes.length - done, offset + done);
      }
    } catch (error) {
      throw new ScratchError(this.#directory, error);
    }
    this.#sizeBytes += bytes.length;
    return offset;
  }

  read(offset: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    for (let done = 0; done < length;) {
      const count = readSync(this.#descriptor, bytes, done, length - done, offset + done);
      assert(count > 0, 'a scratch file has all bytes that were appended');
      done += count;
    }
    return bytes;
  }

  close(): void {
    closeSync(this.#descriptor);
  }
}

function removeFolder(folder: string): void {
  try {
    rmSync(folder, { recursive: true });
  } catch {
    // NFS keeps an open file under a hidden name until it is closed. Only the empty folder then stays behind.
  }
}

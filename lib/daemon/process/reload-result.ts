/**
 * Tells `systemctl reload` whether the files are valid, since a signal has no reply.
 *
 * The unit names a file in RELOAD_RESULT_FILE, and the process creates it at its start. ExecReload= empties the
 * file, sends SIGHUP, and waits until the process has written `ok` or `failed`.
 *
 * A separate command could not check the files: it knows neither the flags of the process nor its credentials.
 */
import { writeFileSync } from 'node:fs';
import { messageOf } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import type { Variables } from '../../env/variables.ts';

export interface ReloadResultOptions {
  readonly disk: Disk;
  readonly variables: Variables;
  /** The files that `check` reads. */
  readonly files: readonly (string | undefined)[];
  /** Reads the files as a start does, and throws or rejects if one is invalid. */
  readonly check: () => unknown;
  readonly onFailure: (message: string) => void;
}

export class ReloadResult {
  readonly #options: ReloadResultOptions;
  readonly #path: string | undefined;

  constructor(options: ReloadResultOptions) {
    this.#options = options;
    this.#path = options.variables['RELOAD_RESULT_FILE'] || undefined;
    this.#write('ok');
  }

  /** Writes the result once the process has applied its valid files. */
  async reportAfter(reload: Promise<unknown>): Promise<void> {
    await reload;
    if (this.#path === undefined) return;
    const { check, onFailure } = this.#options;
    try {
      if (await this.#canReadAgain()) await check();
      this.#write('ok');
    } catch (error) {
      for (const line of messageOf(error).split('\n')) onFailure(`the reload failed: ${line}`);
      this.#write('failed');
    }
  }

  /** A pipe can be read only once, and a second attempt may block. */
  async #canReadAgain(): Promise<boolean> {
    const { disk, files } = this.#options;
    for (const file of files) {
      if (file !== undefined && (await disk.isStream(file))) return false;
    }
    return true;
  }

  #write(result: 'ok' | 'failed'): void {
    if (this.#path === undefined) return;
    try {
      writeFileSync(this.#path, `${result}\n`);
    } catch (error) {
      this.#options.onFailure(`can't report the result of a reload to systemd: ${messageOf(error)}`);
    }
  }
}

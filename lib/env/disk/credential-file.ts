import { MIB } from '../../base/limits.ts';
import { isUtf16 } from '../../base/typed-text.ts';
import { unreadableFile } from '../system-error.ts';
import type { Disk } from './disk.ts';

const BYTES_MAX = 1 * MIB;

/**
 * A file with a password, a token or a certificate for an outside service. It is read again for each use, so
 * that a replaced file takes effect at once. A pipe is read only once.
 */
export class CredentialFile {
  readonly path: string;
  readonly #disk: Disk;
  /** Callers share a read that is under way, so that a disk that hangs blocks only one thread. */
  #reading: Promise<string> | undefined;

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.path = path;
  }

  /** @throws ShiplogError `bad-config` if the file is unreadable, too large or UTF-16. */
  read(): Promise<string> {
    this.#reading ??= this.#readNow();
    return this.#reading;
  }

  async #readNow(): Promise<string> {
    const isStream = await this.#disk.isStream(this.path);
    try {
      const bytes = await this.#disk.readAll(this.path, BYTES_MAX);
      if (bytes.length > BYTES_MAX) throw new Error(`it is longer than ${BYTES_MAX / MIB} MiB`);
      if (isUtf16(bytes)) throw new Error('it is UTF-16 text: save it as UTF-8');
      return bytes.toString();
    } catch (error) {
      throw unreadableFile(this.path, error);
    } finally {
      if (!isStream) this.#reading = undefined;
    }
  }
}

import { ShiplogError, messageOf } from '../../base/errors.ts';
import { CredentialFile } from '../../env/disk/credential-file.ts';
import type { Disk } from '../../env/disk/disk.ts';
import type { Clock } from '../../env/time/clock.ts';
import { type ArchiveKeys, looksLikeKey, parseArchiveKeys } from './archive-keys.ts';

/** A restore asks for the keys once for each object. */
const REREAD_MS = 1_000;

/**
 * The file with an archive's keys. It is read when it is needed, so a change takes effect without a reload, and a
 * missing file stops only the archive.
 */
export class KeyFile {
  readonly path: string;
  readonly #file: Pick<CredentialFile, 'read'>;
  readonly #clock: Clock;
  #last: { readonly text: string; readonly keys: ArchiveKeys; readonly readMs: number } | undefined;

  constructor(file: Pick<CredentialFile, 'path' | 'read'>, clock: Clock) {
    this.path = file.path;
    this.#file = file;
    this.#clock = clock;
  }

  /**
   * Returns the same object for as long as the file's text stays the same.
   * @throws ShiplogError `archive-key-needed` if the file is unreadable or malformed.
   */
  async read(): Promise<ArchiveKeys> {
    const readMs = this.#clock.monotonicMs();
    if (this.#last !== undefined && readMs - this.#last.readMs < REREAD_MS) return this.#last.keys;
    const text = await this.#file.read().catch((cause: unknown) => {
      throw new ShiplogError('archive-key-needed', `the archive's key is missing: ${messageOf(cause)}`, {
        cause,
      });
    });
    const keys = text === this.#last?.text ? this.#last.keys : parseArchiveKeys(this.path, text);
    this.#last = { text, keys, readMs };
    return keys;
  }
}

/** @throws ShiplogError `bad-config` if `path` is empty, or is a key, which messages about the file would print. */
export function keyFileAt(disk: Disk, path: string): CredentialFile {
  if (path === '') {
    throw new ShiplogError(
      'bad-config',
      '--archive-key-file or SHIPLOG_ARCHIVE_KEY_FILE is empty: name the key file, or remove the setting',
    );
  }
  if (looksLikeKey(path)) {
    throw new ShiplogError('bad-config', "expected the path of the archive's key file, not the key itself");
  }
  return new CredentialFile(disk, path);
}

/**
 * Checks a key file that an operator has named, and returns its text.
 * @throws ShiplogError `bad-config` if it is unreadable, and `archive-key-needed` if it is malformed.
 */
export async function readKeyFile(disk: Disk, path: string): Promise<string> {
  const text = await keyFileAt(disk, path).read();
  parseArchiveKeys(path, text);
  return text;
}

/**
 * Reloads certificates and keys while a node runs, and warns before they expire. When any file changes, the
 * reloader validates all of them again, and passes on only a consistent set.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Clock, Timer } from '../env/time/clock.ts';
import type { Disk } from '../env/disk/disk.ts';
import type { TlsCredentials } from '../env/network/tls-credentials.ts';
import { FileReloader, type Reading } from './file-reloader.ts';
import { type TlsFiles, expiryOf, namesOf, parseTls } from './tls-files.ts';

export interface TlsReloaderOptions {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly files: TlsFiles;
  /** The credentials that are in use when the reloader starts. */
  readonly credentials: TlsCredentials;
  readonly onChange: (credentials: TlsCredentials) => void;
  /**
   * The reloader calls this if the files are invalid or don't match. The previous credentials stay in use.
   */
  readonly onInvalid: (error: Error) => void;
  /**
   * The reloader calls this once a day, starting `EXPIRY_NOTICE_DAYS` before the certificate expires.
   * `daysLeft` is negative once it has expired.
   */
  readonly onExpiring: (expiry: Date, daysLeft: number) => void;
}

const DAY_MS = 86_400_000;
export const EXPIRY_NOTICE_DAYS = 30;
const PAIR_MS = 2_000;

export class TlsReloader {
  readonly #options: TlsReloaderOptions;
  readonly #reloaders: readonly FileReloader[];
  #credentials: TlsCredentials;
  #lastError = '';
  #errorTimer: Timer | undefined;
  /**
   * The latest content of each file. When one file changes, the reloader uses these copies of the others.
   * Reading them again is unsafe: a file may be half written, and a pipe can be read only once.
   */
  readonly #readings = new Map<string, Reading>();
  #timer: Timer | undefined;

  constructor(options: TlsReloaderOptions) {
    const { clock, disk, files, credentials } = options;
    this.#options = options;
    this.#credentials = credentials;
    const { identity, serverCas, clientCas } = credentials;
    const texts = [
      [files.certFile, identity?.certificates],
      [files.keyFile, identity?.key],
      [files.caFile, serverCas],
      [files.clientCaFile, clientCas],
    ] as const;
    for (const [file, text] of texts) {
      if (file !== undefined && text !== undefined) this.#readings.set(file, { text });
    }
    const take = (file: string, reading: Reading): void => {
      this.#readings.set(file, reading);
      this.#validate();
    };
    this.#reloaders = [...new Set(namesOf(files))].map(
      (file) => new FileReloader({ clock, disk, file, onReading: (reading) => take(file, reading) }),
    );
    this.#noticeExpiry();
  }

  /**
   * Reads the files immediately. If they are invalid, `onInvalid` is called, even if the same error has been
   * reported before.
   */
  async reload(): Promise<void> {
    this.#lastError = '';
    await Promise.all(this.#reloaders.map((reloader) => reloader.reload()));
  }

  async close(): Promise<void> {
    this.#timer?.cancel();
    this.#errorTimer?.cancel();
    await Promise.all(this.#reloaders.map((reloader) => reloader.close()));
  }

  #validate(): void {
    const { clock, files, onChange, onInvalid } = this.#options;
    this.#errorTimer?.cancel();
    let credentials: TlsCredentials;
    try {
      credentials = parseTls(files, (file) => {
        const reading = this.#readings.get(file)!;
        if ('error' in reading) throw reading.error;
        return reading.text;
      });
    } catch (error) {
      const { message } = error as Error;
      // Report the error only if it persists for `PAIR_MS`. A certificate and its key are replaced one after
      // the other, so they briefly don't match.
      this.#errorTimer = clock.setTimer(PAIR_MS, () => {
        if (message !== this.#lastError) onInvalid(error as Error);
        this.#lastError = message;
      });
      return;
    }
    this.#lastError = '';
    if (isDeepStrictEqual(credentials, this.#credentials)) return;
    this.#credentials = credentials;
    onChange(credentials);
    this.#noticeExpiry();
  }

  #noticeExpiry(): void {
    const { clock, onExpiring } = this.#options;
    const { identity } = this.#credentials;
    this.#timer?.cancel();
    if (identity === undefined) return;
    const expiry = expiryOf(identity);
    const daysLeft = daysUntil(expiry, clock);
    if (daysLeft < EXPIRY_NOTICE_DAYS) onExpiring(expiry, daysLeft);
    this.#timer = clock.setTimer(DAY_MS, () => this.#noticeExpiry());
  }
}

/** Returns the number of whole days until `expiry`, rounded down. */
export function daysUntil(expiry: Date, clock: Clock): number {
  return Math.floor((expiry.getTime() - clock.wallMs()) / DAY_MS);
}

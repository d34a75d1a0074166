import { isDeepStrictEqual } from 'node:util';
import type { AccessToken } from '../protocol/access-token.ts';
import type { Clock } from '../env/time/clock.ts';
import type { Disk } from '../env/disk/disk.ts';
import { FileReloader } from './file-reloader.ts';
import { parseTokens } from './token-file.ts';

export interface TokenReloaderOptions {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly file: string;
  /** The tokens that are in use when the reloader starts. */
  readonly tokens: readonly AccessToken[];
  readonly onChange: (tokens: readonly AccessToken[]) => void;
  /** The reloader calls this once for each invalid version of the file. The previous tokens stay valid. */
  readonly onInvalid: (error: Error) => void;
}

export function createTokenReloader({
  clock,
  disk,
  file,
  tokens,
  onChange,
  onInvalid,
}: TokenReloaderOptions): FileReloader {
  let current = tokens;
  return new FileReloader({
    clock,
    disk,
    file,
    onReading: (reading) => {
      try {
        if ('error' in reading) throw reading.error;
        const changed = parseTokens(file, reading.text);
        if (isDeepStrictEqual(changed, current)) return;
        current = changed;
      } catch (error) {
        onInvalid(error as Error);
        return;
      }
      onChange(current);
    },
  });
}

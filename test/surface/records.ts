import { readdirSync } from 'node:fs';
import { join } from 'node:path';

/** Holds the public surface of each recorded release, in a folder that is named for its version. */
export const RECORDS_DIRECTORY = join(import.meta.dirname, '../fixtures/surface');

export interface RecordedRelease {
  /** The version in the release's package.json, such as `0.18.0`. */
  readonly version: string;
  readonly directory: string;
}

/** Lists the recorded releases, oldest first. */
export function recordedReleases(): RecordedRelease[] {
  return readdirSync(RECORDS_DIRECTORY)
    .toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .map((version) => ({ version, directory: join(RECORDS_DIRECTORY, version) }));
}

/** Opens the archive that a node's configuration names. */
import type { ArchiveOptions } from '../../archive/archive-options.ts';
import type { Environment } from '../../env/environment.ts';
import type { Variables } from '../../env/variables.ts';
import type { Config } from '../config/schema.ts';
import { openArchiveStore } from './open-archive-store.ts';

export interface ConfiguredArchive {
  readonly options: ArchiveOptions;
  close(): Promise<void>;
}

/**
 * Returns the archive, or undefined if the configuration names none. The caller must close it.
 * @throws ShiplogError `bad-config` if its credentials or certificates are missing or malformed.
 */
export async function openConfiguredArchive(
  config: Config,
  environment: Environment,
  variables: Variables,
): Promise<ConfiguredArchive | undefined> {
  if (config.archive === undefined) return undefined;
  // A node has one set of credentials for S3. The files of another kind of arbiter are of no use there.
  const sharedFiles =
    config.arbiter?.startsWith('s3:') === true
      ? { credentialsFile: config.arbiterCredentialsFile, caFile: config.arbiterCaFile }
      : {};
  const opened = await openArchiveStore(config.archive, { environment, variables, ...sharedFiles });
  return {
    options: {
      store: opened.store,
      intervalMs: config.archiveIntervalMs,
      retentionMs: config.archiveRetention,
      sizeBytesMax: config.archiveMaxBytes,
    },
    close: () => opened.close(),
  };
}

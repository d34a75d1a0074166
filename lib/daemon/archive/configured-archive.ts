/** Opens the archive that a node's configuration names. */
import type { ArchiveOptions } from '../../archive/archive-options.ts';
import { compressInThread } from '../../archive/format/compression.ts';
import type { Environment } from '../../env/environment.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Variables } from '../../env/variables.ts';
import type { Config } from '../../config/schema.ts';
import { openArchiveStore } from './open-archive-store.ts';

export interface ConfiguredArchive {
  readonly options: ArchiveOptions;
  close(): Promise<void>;
}

const VERSIONING_WARNING =
  "the archive's bucket has versioning, so retention frees no space: let a lifecycle rule expire " +
  "noncurrent versions and add versions=keep to the archive's URL, or add versions=delete";

/**
 * Returns the archive, or undefined if the configuration names none. The caller must close it.
 * @throws ShiplogError `bad-config` if its credentials or certificates are missing or malformed.
 */
export async function openConfiguredArchive(
  config: Config,
  environment: Environment,
  variables: Variables,
  logger?: Logger,
): Promise<ConfiguredArchive | undefined> {
  if (config.archive === undefined) return undefined;
  // A node has one set of credentials for S3. The files of another kind of arbiter are of no use there.
  const sharedFiles =
    config.arbiter?.startsWith('s3:') === true
      ? { credentialsFile: config.arbiterCredentialsFile, caFile: config.arbiterCaFile }
      : {};
  const opened = await openArchiveStore(config.archive, {
    environment,
    variables,
    ...sharedFiles,
    keyFile: config.archiveKeyFile,
    onVersioning: () => logger?.warn(VERSIONING_WARNING),
  });
  return {
    options: {
      store: opened.store,
      intervalMs: config.archiveIntervalMs,
      retentionMs: config.archiveRetention,
      sizeBytesMax: config.archiveMaxBytes,
      compress: compressInThread,
    },
    close: () => opened.close(),
  };
}

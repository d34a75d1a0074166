/** Gives a command the store of an archive, which it reads without a node. */
import { constants } from 'node:os';
import { resolve } from 'node:path';
import { InvalidArgumentError } from 'commander';
import type { ObjectStore } from '../../archive/object-store.ts';
import { ObjectStoreError } from '../../archive/stores/object-store-error.ts';
import { openArchiveStore } from '../../daemon/archive/open-archive-store.ts';
import type { CommandContext } from '../command-context.ts';

export const ARCHIVE_HELP = `An archive is a directory, file:///backup/shiplog, 's3://bucket/prefix?region=eu-west-1' or
's3://bucket/prefix?endpoint=https://minio:9000'. Credentials for a bucket come from AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY, or from the file that AWS_SHARED_CREDENTIALS_FILE names. With &credentials=role
in the URL, they come from the IAM role of EC2, ECS or EKS.`;

export const CLUSTER_OPTION = [
  '--cluster <id>',
  'id of the cluster, if the archive holds several; the first characters of the id are enough',
] as const;

export const KEY_FILE_OPTION = [
  '--archive-key-file <file>',
  'file with the keys of an encrypted archive (default: SHIPLOG_ARCHIVE_KEY_FILE)',
] as const;

export interface KeyFileFlag {
  readonly archiveKeyFile?: string | undefined;
}

/** Parses the location of an archive. A text that is no URL is a directory. */
export function parseArchive(text: string): string {
  if (text === '') {
    throw new InvalidArgumentError('Expected a directory, or a URL like file:///backup/shiplog.');
  }
  return text.includes('://') ? text : resolve(text);
}

/**
 * Opens an archive, runs `work` and closes the archive. SIGINT, SIGTERM and SIGHUP abort the signal that `work`
 * gets, so that it can remove its files. A second one exits at once.
 */
export async function withArchive(
  context: CommandContext,
  { url, archiveKeyFile }: KeyFileFlag & { readonly url: string },
  work: (store: ObjectStore, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const archive = await openArchiveStore(url, { ...context, keyFile: archiveKeyFile });
  const interruption = new AbortController();
  const { stop, stopNow } = context.takeSignals(['SIGHUP']);
  void stop.then(() => interruption.abort(new Error('interrupted')));
  void stopNow.then((signal) => context.exitNow(exitCodeAfter(signal)));
  try {
    await work(archive.store, interruption.signal);
  } catch (error) {
    if (error instanceof ObjectStoreError) {
      const advice = "check the archive's location and your access to it, then run the command again";
      throw new ObjectStoreError(`${error.message}\n${advice}`, { cause: error });
    }
    if (!interruption.signal.aborted) throw error;
    context.terminal.fail('interrupted before the end; run the command again to start over');
    context.exitWith(exitCodeAfter(await stop));
  } finally {
    await archive.close();
  }
}

function exitCodeAfter(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

/** Looks into the archive for `shiplog init restore`, and decides what the first node will restore. */
import { join } from 'node:path';
import { findCatalog, loadCatalogs } from '../../archive/load-catalog.ts';
import { countKeys, describeKeys } from '../../archive/count-keys.ts';
import { queueWarningOf } from '../../archive/find-queue.ts';
import type { ObjectStore } from '../../archive/object-store.ts';
import { ambiguityOf, spanOf } from '../../archive/restore-plan.ts';
import { resolveMoment } from '../../archive/restore/resolve-moment.ts';
import { type RestoreOrder, archivedLsnsOf } from '../../archive/restore/restore-order.ts';
import { ShiplogError } from '../../base/errors.ts';
import { refuseIfObjecting } from '../../node/startup/signs-of-life.ts';
import { CALL_TIMEOUT_MS, callArbiter } from '../../cluster/record/call-arbiter.ts';
import { type LeaderRecord, parseLeaderRecord } from '../../cluster/record/leader-record.ts';
import { randomId } from '../../env/random.ts';
import type { Moment } from '../../protocol/moment.ts';
import { formatPosition } from '../../protocol/position.ts';
import { openConfiguredArbiter } from '../../daemon/arbiter/configured-arbiter.ts';
import { openArchiveStore } from '../../daemon/archive/open-archive-store.ts';
import { composeConfig } from '../../config/load.ts';
import { rivalryOf, summarize } from '../archive/catalog-summary.ts';
import { type MomentArgument, momentAt, showMoment } from '../arguments/moment-argument.ts';
import type { CommandContext } from '../command-context.ts';
import { localTime } from '../terminal/local-time.ts';
import { SHARED_FILES, type FileFlags } from '../../tools/installer/shared-files.ts';
import { type StoreUrls, isBucketUrl, withoutRole } from '../../tools/installer/store-urls.ts';

export interface RestoreFlags {
  /** Without a moment, this is true. */
  readonly restore?: MomentArgument | true;
  readonly cluster?: string;
}

/** Nothing needs cleaning up after these calls, so Ctrl-C simply ends the process. */
const { signal } = new AbortController();

/** @throws ShiplogError `bad-config` if the old cluster lives; `bad-flag`, `not-archived`; the stores' errors. */
export async function orderRestore(
  context: CommandContext,
  { arbiter, archive }: StoreUrls,
  flags: RestoreFlags & FileFlags,
): Promise<RestoreOrder> {
  const { terminal, environment } = context;
  if (archive === undefined) {
    throw new ShiplogError(
      'bad-flag',
      "a restore needs the lost cluster's archive: name it with --bucket or --archive",
    );
  }
  const moment =
    typeof flags.restore === 'object' ? momentAt(flags.restore, environment.clock.wallMs()) : undefined;
  showMoment(context, 'The moment', moment);
  if (arbiter === undefined) {
    terminal.warn('Without an arbiter, nothing stops the old machines from taking writes. Keep them off.');
  }
  // The first node asks every kind of arbiter. This machine may have no route to etcd or a witness.
  const record = isBucketUrl(arbiter) ? await readRecordOfDeadCluster(context, arbiter!, flags) : undefined;
  const opened = await openArchiveStore(archive, {
    ...context,
    // The nodes get only the keys that a flag or the folder names, so no others may make the restore look possible.
    variables: { ...context.variables, SHIPLOG_ARCHIVE_KEY_FILE: undefined },
    credentialsFile: flags.bucketCredentialsFile,
    caFile: flags.bucketCaFile,
    keyFile: flags.archiveKeyFile,
  });
  try {
    return await chooseSource(context, opened.store, { cluster: flags.cluster, moment, record });
  } finally {
    await opened.close();
  }
}

/**
 * Returns the URLs by which `init` itself reaches the stores. A key on the command line replaces the nodes'
 * role, which this machine may lack. A key in the cluster's folder does not: it may be for the other store.
 */
export function ownUrlsOf({ arbiter, archive }: StoreUrls, commandLine: FileFlags): StoreUrls {
  if (commandLine.bucketCredentialsFile === undefined) return { arbiter, archive };
  return { arbiter: arbiter && withoutRole(arbiter), archive: archive && withoutRole(archive) };
}

/** Returns flags that name the bucket's files and the archive's keys in a cluster's folder, as far as it has them. */
export async function bucketFlagsOf({ environment }: CommandContext, directory: string): Promise<FileFlags> {
  const bucketCredentialsFile = join(directory, 'shared', SHARED_FILES.bucketCredentials);
  const bucketCaFile = join(directory, 'shared', SHARED_FILES.bucketCa);
  const archiveKeyFile = join(directory, 'shared', SHARED_FILES.archiveKeys);
  return {
    ...((await environment.disk.exists(archiveKeyFile)) && { archiveKeyFile }),
    ...((await environment.disk.exists(bucketCredentialsFile)) && { bucketCredentialsFile }),
    ...((await environment.disk.exists(bucketCaFile)) && { bucketCaFile }),
  };
}

async function readRecordOfDeadCluster(
  { terminal, environment, variables }: CommandContext,
  url: string,
  flags: FileFlags,
): Promise<LeaderRecord | undefined> {
  const options = {
    arbiter: url,
    arbiterCredentialsFile: flags.bucketCredentialsFile,
    arbiterCaFile: flags.bucketCaFile,
    ackDefault: 'step',
  };
  const config = composeConfig({ flags: options, environment: {} }, undefined).values;
  const arbiter = (await openConfiguredArbiter(config, environment, variables))!;
  try {
    const stored = await callArbiter(environment.clock, CALL_TIMEOUT_MS, (timeout) => arbiter.read(timeout));
    if (stored === null) return undefined;
    const record = parseLeaderRecord(stored.text);
    if (typeof record === 'string') {
      throw new ShiplogError('bad-config', `${url} holds ${record}, expected the record of the lost cluster`);
    }
    terminal.note(`Asking through the arbiter whether cluster ${record.clusterId} still runs.`);
    await refuseIfObjecting(record.clusterId, { arbiter, environment, stopping: signal });
    return record;
  } finally {
    await arbiter.close();
  }
}

async function chooseSource(
  { terminal, environment }: CommandContext,
  store: ObjectStore,
  wanted: {
    readonly cluster: string | undefined;
    readonly moment: Moment | undefined;
    readonly record: LeaderRecord | undefined;
  },
): Promise<RestoreOrder> {
  const { moment, record } = wanted;
  const catalogs = await loadCatalogs(store, { signal });
  // After earlier restores, the operator means the cluster that has replaced all others, if it has the moment.
  const [latest, ...others] = catalogs.filter(({ clusterId }) => !record?.replaces?.includes(clusterId));
  const isClear = latest !== undefined && others.length === 0 && spanOf(latest, moment) !== undefined;
  const cluster = wanted.cluster ?? (isClear ? latest.clusterId : undefined);
  const catalog = await findCatalog(store, { cluster, moment, signal });
  const resolved = await resolveMoment({ store, catalog, moment, signal });
  const position = formatPosition(resolved.position);
  const ofQueues = await queueWarningOf({ store, catalog, signal }, resolved.plan);
  for (const warning of [rivalryOf(summarize(catalog)), ambiguityOf(catalog, resolved.plan), ofQueues]) {
    if (warning !== undefined) terminal.warn(warning);
  }
  const keys = describeKeys(await countKeys({ store, catalog, signal }, resolved.position));
  terminal.note(
    `The first node will restore cluster ${catalog.clusterId} as of ${localTime(resolved.wallMs)} ` +
      `(position ${position}), with ${keys}.`,
  );
  return {
    newClusterId: randomId(environment.random),
    fromClusterId: catalog.clusterId,
    position,
    archivedLsns: archivedLsnsOf(catalogs),
  };
}

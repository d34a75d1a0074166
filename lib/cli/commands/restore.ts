import type { Command } from 'commander';
import type { Catalog } from '../../archive/catalog.ts';
import { queueWarningOf } from '../../archive/find-queue.ts';
import { findCatalog } from '../../archive/load-catalog.ts';
import type { ObjectStore } from '../../archive/object-store.ts';
import { type RestorePlan, ambiguityOf, planRestore } from '../../archive/restore-plan.ts';
import { resolveMoment, translateMoment } from '../../archive/restore/resolve-moment.ts';
import { restoreArchive } from '../../archive/restore/restore-archive.ts';
import { counted } from '../../base/counted.ts';
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { readableBytes } from '../../base/readable-units.ts';
import { SILENT_LOGGER } from '../../env/observe/logger.ts';
import { printable } from '../../env/observe/printable.ts';
import type { Moment } from '../../protocol/moment.ts';
import { formatPosition } from '../../protocol/position.ts';
import { RESTORE_MARK_FILE } from '../../storage/directory/data-directory.ts';
import {
  ARCHIVE_HELP,
  CLUSTER_OPTION,
  KEY_FILE_OPTION,
  type KeyFileFlag,
  parseArchive,
  withArchive,
} from '../archive/archive-access.ts';
import { rivalryOf, summarize } from '../archive/catalog-summary.ts';
import { JSON_OPTION } from '../arguments/common-options.ts';
import {
  MOMENT_HELP,
  type MomentArgument,
  momentAt,
  momentParser,
  showMoment,
} from '../arguments/moment-argument.ts';
import type { CommandContext } from '../command-context.ts';
import { directoryParser } from '../arguments/directory-argument.ts';
import { withDirectoryOwner } from '../files/directory-owner.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { localTime } from '../terminal/local-time.ts';

interface RestoreFlags extends KeyFileFlag {
  readonly from: string;
  readonly at?: MomentArgument;
  readonly cluster?: string;
  readonly dryRun?: boolean;
  readonly json?: boolean;
}

interface RestoreRequest {
  readonly store: ObjectStore;
  readonly catalog: Catalog;
  readonly moment: Moment | undefined;
  /** The data directory. */
  readonly path: string;
  readonly signal: AbortSignal;
  readonly asJson: boolean;
}

export function addRestoreCommand(program: Command, context: CommandContext): void {
  const { clock } = context.environment;
  program
    .command('restore')
    .summary('create a new cluster from an archive, as of any moment')
    .description(
      'Creates the data directory of a new cluster from an archive. The node that you start on ' +
        'this directory becomes the primary. To restore keys in a running cluster, use `shiplog ' +
        'undo` instead.',
    )
    .argument(
      '<data-dir>',
      'the data directory to create; it must be empty or not exist',
      directoryParser(
        'A restore creates a new cluster, and --from names the archive. To restore keys in a running cluster, use ' +
          '`shiplog undo --url URL`.',
      ),
    )
    .requiredOption('--from <archive>', "the archive's directory or URL", parseArchive)
    .option('--at <moment>', "the moment to restore (default: the archive's last write)", momentParser(clock))
    .option(...CLUSTER_OPTION)
    .option(...KEY_FILE_OPTION)
    .option('--dry-run', 'show what would be restored, and write nothing')
    .option(...JSON_OPTION)
    .addHelpText(
      'after',
      `
${ARCHIVE_HELP}

${MOMENT_HELP}

Examples:
  $ shiplog restore --from file:///backup/shiplog /var/lib/shiplog/restored
  $ shiplog restore --from data/archive --at "5min ago" restored
  $ shiplog serve --data-dir restored

"ago" is measured on this machine's clock. \`shiplog archive list\` shows the times that can be restored.`,
    )
    .action((path: string, { from, at, cluster, archiveKeyFile, dryRun, json }: RestoreFlags) => {
      const moment = at === undefined ? undefined : momentAt(at, clock.wallMs());
      showMoment(context, '--at', moment);
      return withArchive(context, { url: from, archiveKeyFile }, async (store, signal) => {
        try {
          const catalog = await findCatalog(store, { cluster, moment, signal });
          const rivalry = rivalryOf(summarize(catalog));
          if (rivalry !== undefined) context.terminal.warn(rivalry);
          const request = { store, catalog, moment, path, signal, asJson: json === true };
          await (dryRun === true ? showPlan(context, request) : restore(context, request));
        } catch (error) {
          if (!isShiplogError(error, 'not-archived')) throw error;
          const list = commandLine(['shiplog', 'archive', 'list', store.url], {
            'archive-key-file': archiveKeyFile,
          });
          const ofMoment = at === undefined ? '' : ' and --at; without --at, you get the last archived write';
          const advice = `Check --from${ofMoment}. To see what can be restored: ${list}`;
          throw new ShiplogError(error.code, `${error.message}\n${advice}`, { cause: error });
        }
      });
    });
}

async function showPlan(
  { terminal, environment: { disk } }: CommandContext,
  request: RestoreRequest,
): Promise<void> {
  const { plan, position, wallMs } = await resolveMoment(request);
  const source = sourceOf(request, plan, { position: formatPosition(position), wallMs });
  const entries = (await disk.exists(request.path)) ? await disk.list(request.path) : [];
  if (entries.length > 0 && !entries.includes(RESTORE_MARK_FILE)) {
    terminal.warn(`${request.path} is not empty: restore into an empty or missing directory`);
  }
  for (const warning of [ambiguityOf(request.catalog, plan), await queueWarningOf(request, plan)]) {
    if (warning !== undefined) terminal.warn(warning);
  }
  if (request.asJson) return terminal.json({ isDryRun: true, ...source });
  terminal.note(
    `This restores cluster ${source.fromClusterId} as of ${localTime(wallMs)} (position ${source.position}).`,
  );
  terminal.note(
    `It reads a snapshot of ${readableBytes(source.snapshotBytes)} and ${readableBytes(source.logBytes)} of log.`,
  );
  terminal.note('Nothing was written. To do it, leave out --dry-run.');
}

async function restore({ terminal, environment }: CommandContext, request: RestoreRequest): Promise<void> {
  const { catalog, path } = request;
  const plan = planRestore(catalog, await translateMoment(request));
  const ofQueues = await queueWarningOf(request, plan);
  if (ofQueues !== undefined) terminal.warn(ofQueues);
  const bar = terminal.progress('restore');
  const { clusterId, position, wallMs, rowCount, warnings } = await withDirectoryOwner(path, () =>
    restoreArchive({
      ...request,
      environment,
      logger: SILENT_LOGGER,
      onProgress: (done, total) => bar.show(done, total),
    }),
  ).finally(() => bar.stop());
  for (const warning of warnings) terminal.warn(warning);
  const source = sourceOf(request, plan, { position: formatPosition(position), wallMs });
  if (request.asJson) return terminal.json({ isDryRun: false, ...source, clusterId, keys: rowCount });
  terminal.success(
    `${path}: ${counted(rowCount, 'key')} as of ${localTime(wallMs)} (position ${source.position})`,
  );
  const serve = commandLine(['shiplog', 'serve'], { 'data-dir': path });
  terminal.note(printable(`It is a new cluster, ${clusterId}. To start its primary: ${serve}`));
}

/** Returns the facts that a dry run and a restore both report. */
function sourceOf(
  { catalog, path }: RestoreRequest,
  { snapshot, sizeBytes }: RestorePlan,
  { position, wallMs }: { readonly position: string; readonly wallMs: number },
) {
  return {
    dataDirectory: path,
    fromClusterId: catalog.clusterId,
    position,
    time: new Date(wallMs).toISOString(),
    snapshotBytes: snapshot.sizeBytes,
    logBytes: sizeBytes - snapshot.sizeBytes,
  };
}

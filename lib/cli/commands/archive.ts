import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Command } from 'commander';
import type { Catalog } from '../../archive/catalog.ts';
import { type KeyCount, countKeys } from '../../archive/count-keys.ts';
import { loadCatalogs } from '../../archive/load-catalog.ts';
import type { ObjectStore } from '../../archive/object-store.ts';
import type { ArchiveVerification } from '../../archive/restore/verify-archive.ts';
import { counted } from '../../base/counted.ts';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import {
  ARCHIVE_HELP,
  CLUSTER_OPTION,
  KEY_FILE_OPTION,
  type KeyFileFlag,
  parseArchive,
  withArchive,
} from '../archive/archive-access.ts';
import {
  type CatalogSummary,
  RANGES_HEADING,
  RANGES_SPARE,
  describeContent,
  faultsOf,
  rangeRows,
  rivalryOf,
  shortId,
  summarize,
} from '../archive/catalog-summary.ts';
import { JSON_OPTION } from '../arguments/common-options.ts';
import type { CommandContext } from '../command-context.ts';
import { directoryParser } from '../arguments/directory-argument.ts';
import { ABANDONED_AFTER_MS, hasEnded, removeLeftovers } from '../../tools/leftovers.ts';
import type { Terminal } from '../terminal/terminal.ts';

interface ListFlags extends KeyFileFlag {
  readonly cluster?: string;
  readonly json?: boolean;
}

interface VerifyFlags extends ListFlags {
  readonly scratchDir?: string;
}

const ARCHIVE_ARGUMENT = ['<archive>', "the archive's directory or URL", parseArchive] as const;

export function addArchiveCommand(program: Command, context: CommandContext): void {
  const archive = program
    .command('archive')
    .summary('list what an archive can restore, or verify the archive')
    .description(
      'Lists or verifies an archive, which is the continuous backup of a cluster. These commands ' +
        'read the archive directly, so no node has to be running.',
    );
  addList(archive, context);
  addVerify(archive, context);
}

function addList(archive: Command, context: CommandContext): void {
  archive
    .command('list')
    .summary('show the times that can be restored')
    .description(
      'Shows the time ranges that the archive can restore, and the gaps between them. You can ' +
        'restore any moment within a range.',
    )
    .argument(...ARCHIVE_ARGUMENT)
    .option(...CLUSTER_OPTION)
    .option(...KEY_FILE_OPTION)
    .option(...JSON_OPTION)
    .addHelpText(
      'after',
      `
${ARCHIVE_HELP}

Examples:
  $ shiplog archive list data/archive
  $ shiplog archive list file:///backup/shiplog --json | jq -r '.clusters[].ranges[-1].through.time'`,
    )
    .action((url: string, { cluster, archiveKeyFile, json }: ListFlags) =>
      withArchive(context, { url, archiveKeyFile }, async (store, signal) => {
        const clusters: (CatalogSummary & KeyCount)[] = [];
        for (const catalog of await catalogsIn(store, cluster, signal)) {
          clusters.push({ ...summarize(catalog), ...(await countKeys({ store, catalog, signal })) });
        }
        if (json !== true) return showRanges(context.terminal, clusters);
        const described = clusters.map((each) => (each.needsKey ? { ...each, keyCount: null } : each));
        context.terminal.json({ url: store.url, clusters: described });
      }),
    );
}

function showRanges(terminal: Terminal, clusters: readonly (CatalogSummary & KeyCount)[]): void {
  const rows = clusters.flatMap((summary) => rangeRows(summary, terminal.isInteractive));
  terminal.table(RANGES_HEADING, rows, RANGES_SPARE);
  for (const summary of clusters) {
    terminal.note(describeContent(summary));
    for (const warning of [...faultsOf(summary), rivalryOf(summary)]) {
      if (warning !== undefined) terminal.warn(warning);
    }
  }
}

function addVerify(archive: Command, context: CommandContext): void {
  archive
    .command('verify')
    .summary('check an archive by restoring it')
    .description(
      'Restores the oldest snapshot into a temporary table, replays the whole log, and compares the table with ' +
        'each later snapshot. It changes nothing in the archive.',
    )
    .argument(...ARCHIVE_ARGUMENT)
    .option(...CLUSTER_OPTION)
    .option(...KEY_FILE_OPTION)
    .option(
      '--scratch-dir <dir>',
      'directory for the temporary table; it needs space for all the data (default: TMPDIR, else /tmp)',
      directoryParser(),
    )
    .option(...JSON_OPTION)
    .addHelpText(
      'after',
      `
${ARCHIVE_HELP}

Examples:
  $ shiplog archive verify data/archive
  $ shiplog archive verify file:///backup/shiplog --scratch-dir /var/tmp

Exit code 5: an object is missing or damaged, the archive has a gap, or it can restore nothing.
Exit code 10: the archive needs another key.`,
    )
    .action((url: string, { cluster, archiveKeyFile, scratchDir = tmpdir(), json }: VerifyFlags) =>
      withArchive(context, { url, archiveKeyFile }, async (store, signal) => {
        const { terminal } = context;
        const clusters: (CatalogSummary & ArchiveVerification)[] = [];
        let isDamaged = false;
        for (const catalog of await catalogsIn(store, cluster, signal)) {
          const verification = await verify(context, { store, catalog, signal, scratchDir });
          const result = { ...summarize(catalog), ...verification };
          clusters.push(result);
          isDamaged ||= catalog.needsKey !== true && faultsOf(result).length > 0;
          if (json !== true) showVerification(terminal, result);
        }
        const isSound = clusters.every((result) => faultsOf(result).length === 0);
        if (json === true) terminal.json({ url: store.url, isSound, clusters });
        if (!isSound) context.exitWith(isDamaged ? 'notEqual' : 'archiveKeyNeeded');
      }),
    );
}

async function verify(
  context: CommandContext,
  options: {
    readonly store: ObjectStore;
    readonly catalog: Catalog;
    readonly signal: AbortSignal;
    readonly scratchDir: string;
  },
): Promise<ArchiveVerification> {
  const { terminal, environment } = context;
  // This import is lazy because it loads SQLite, which `archive list` doesn't need.
  const { verifyArchive } = await import('../../archive/restore/verify-archive.ts');
  const scratchPath = await createScratchFolder(context, options.scratchDir);
  const bar = terminal.progress('verify');
  try {
    return await verifyArchive({
      ...options,
      scratchPath,
      environment,
      onProgress: (done, total) => bar.show(done, total),
    });
  } finally {
    bar.stop();
    await rm(scratchPath, { recursive: true, force: true });
  }
}

/** Also removes the folders of killed runs, each of which holds a copy of the data. */
async function createScratchFolder({ environment, pid }: CommandContext, parent: string): Promise<string> {
  const isLeftover = (name: string): boolean => hasEnded(/^shiplog-verify-(\d+)-\w{6}$/.exec(name)?.[1], pid);
  await removeLeftovers(parent, isLeftover, environment.clock.wallMs() - ABANDONED_AFTER_MS);
  return mkdtemp(join(parent, `shiplog-verify-${pid}-`)).catch((cause: unknown) => {
    const message = `can not make a temporary directory (${messageOf(cause)}): name another with --scratch-dir`;
    throw new Error(message, { cause });
  });
}

function showVerification(terminal: Terminal, result: CatalogSummary & ArchiveVerification): void {
  const faults = faultsOf(result);
  const rivalry = rivalryOf(result);
  if (rivalry !== undefined) terminal.warn(rivalry);
  if (faults.length === 0) {
    terminal.success(
      `cluster ${shortId(result.clusterId)} is sound: checked ${counted(result.snapshotCount, 'snapshot')} ` +
        `and ${counted(result.operationCount, 'operation')}, through ${result.ranges.at(-1)!.through.position}`,
    );
    return;
  }
  for (const fault of faults) terminal.fail(fault);
  if (result.needsKey) return;
  terminal.note(
    'Put missing or damaged objects back if you have a copy. ' +
      'If the cluster still runs, back it up now with `shiplog snapshot save URL FILE`.',
  );
}

/** @throws ShiplogError `not-archived` if there is none. */
async function catalogsIn(
  store: ObjectStore,
  cluster: string | undefined,
  signal: AbortSignal,
): Promise<readonly Catalog[]> {
  const catalogs = await loadCatalogs(store, { cluster, signal });
  if (catalogs.length > 0) return catalogs;
  throw new ShiplogError(
    'not-archived',
    cluster === undefined
      ? `${store.url} holds no archive: give the location that the nodes have in their option \`archive\``
      : `${store.url} holds no archive of cluster ${cluster}: \`shiplog archive list\` without --cluster shows all`,
  );
}

/** The operations that are timed. Each begins on a healthy pair, and checks its result outside its time. */
import { rm, writeFile } from 'node:fs/promises';
import { readableBytes } from '../../../lib/base/readable-units.ts';
import { openAccess } from '../../../lib/client/admin/access.ts';
import { ShiplogClient } from '../../../lib/client/admin/shiplog-client.ts';
import type { UsageDocument } from '../../../lib/protocol/usage-document.ts';
import { freePort } from '../../support/free-port.ts';
import { LAUNCHER } from '../../support/program.ts';
import { NODE_NAMES } from '../deployed/pair-folder.ts';
import { importAll } from '../rows/import-lines.ts';
import { lsnOf } from '../rows/node-status.ts';
import { until, untilReady } from '../rows/rig.ts';
import { archiveSnapshot, exportTable, verifyReplica } from './full-reads.ts';
import { PROBE_DATABASE, writeAndRead } from './probe.ts';
import { FLUSHED_DATABASE, type SessionFolder, foldersOf, sessionLines, tableLines } from './sessions.ts';
import { POLL_MS, type Roles, type Site, WAIT_MS_MAX } from './site.ts';

export interface StepContext extends Roles {
  readonly site: Site;
  readonly keys: number;
  readonly report: (label: string, figure: string) => void;
  /** Runs the action, and reports its time. With `keyCount`, it also reports the bytes written for each key. */
  readonly time: <Result>(label: string, action: () => Promise<Result>, keyCount?: number) => Promise<Result>;
}

export interface Step {
  readonly name: string;
  readonly plannedFailovers?: number;
  /** If true, the step gets a new pair without data. */
  readonly startsEmpty?: boolean;
  readonly run: (context: StepContext) => Promise<void>;
}

export const STEPS: readonly Step[] = [
  { name: 'sorted-import', run: importSorted, startsEmpty: true },
  {
    name: 'random-import',
    run: (context) => importFile(context, 'import in random order', []),
    startsEmpty: true,
  },
  { name: 'restart', run: restart },
  { name: 'failover', run: failOver, plannedFailovers: 1 },
  { name: 'du', run: du },
  { name: 'replica', run: replaceReplica },
  { name: 'snapshot', run: saveAndRestoreSnapshot },
  { name: 'clear-few', run: clearFew },
  { name: 'clear-prefix', run: clearPrefix },
  { name: 'flushdb', run: flushDatabase },
  { name: 'restore', run: restoreArchive },
  { name: 'export', run: exportTable },
  // This step empties the archive, whose log `restore` is to replay.
  { name: 'archive-snapshot', run: archiveSnapshot, plannedFailovers: 1 },
  { name: 'verify', run: verifyReplica },
];

const FEW_KEYS = 100;
const SMALL_DATABASE = 2;

/** Imports a file whose keys are in random order. */
async function importFile(
  { site, keys, primary, time }: StepContext,
  label: string,
  flags: readonly string[],
): Promise<void> {
  const file = `${site.folder}/sessions.ndjson`;
  await writeFile(file, tableLines(keys), { flush: true });
  const run = async (): Promise<void> => {
    await site.run(['import', file, ...flags, '--url', site.client(primary).url, ...site.accessFlags()]);
    await untilArchived(site.client(primary));
  };
  await time(label, run, keys);
  await rm(file);
  await assertBothHold(site, foldersOf(keys).prefixed);
}

function importSorted(context: StepContext): Promise<void> {
  return importFile(context, 'import --sort', ['--sort', '--scratch-dir', context.site.folder]);
}

async function restart({ site, keys, replica, time }: StepContext): Promise<void> {
  await time('restart of the replica', async () => {
    const node = site.process(replica);
    if ((await node.stop()) !== 0) throw new Error(`the replica ended with ${node.ending}`);
    await site.recover();
  });
  await time('restart after kill -9', async () => {
    await site.process(replica).kill();
    await site.recover();
  });
  await assertHolds(site.client(replica), foldersOf(keys).rest);
}

async function failOver({ site, keys, primary, time }: StepContext): Promise<void> {
  const redis = await site.connectRedis(PROBE_DATABASE);
  await time('failover', async () => {
    await site.process(primary).kill();
    await writeAndRead(redis, 'after-failover');
  });
  await time('rejoin of the old primary', () => site.recover());
  await assertBothHold(site, foldersOf(keys).rest);
}

async function du({ site, keys, time }: StepContext): Promise<void> {
  const usage = await time('du', () =>
    site.run<UsageDocument>(['du', ...site.urlFlags, ...site.accessFlags()]),
  );
  const { rest } = foldersOf(keys);
  assertCount(usage.folders.find(({ prefix }) => prefix === rest.prefix)?.keys ?? 0, rest);
}

async function replaceReplica({ site, keys, replica, time }: StepContext): Promise<void> {
  await site.process(replica).stop();
  await rm(`${site.folder}/${replica}/data`, { recursive: true });
  await time('new replica', () => site.recover(), keys);
  await assertHolds(site.client(replica), foldersOf(keys).rest);
}

async function saveAndRestoreSnapshot(context: StepContext): Promise<void> {
  const { site, keys, replica, time, report } = context;
  const file = `${site.folder}/backup.shiplog`;
  // The primary could still have the snapshot that it made for a new replica.
  const save = ['snapshot', 'save', site.client(replica).url, file, ...site.accessFlags()];
  try {
    const { sizeBytes } = await time('snapshot save', () => site.run<{ sizeBytes: number }>(save), keys);
    report('size of the snapshot', readableBytes(sizeBytes));
    await timeRestore(context, 'snapshot restore', ['snapshot', 'restore', file]);
  } finally {
    await rm(file, { force: true });
  }
}

async function clearFew({ site, primary, time }: StepContext): Promise<void> {
  const folder = { prefix: `redis/${SMALL_DATABASE}/`, count: FEW_KEYS };
  const redis = await site.connectRedis(SMALL_DATABASE);
  const ways = { 'keys --delete': () => deleteFolder(site, folder), FLUSHDB: () => redis.flushdb() };
  for (const [way, clear] of Object.entries(ways)) {
    await importAll(
      site.client(primary).url,
      folder.count,
      sessionLines(folder.count, () => folder.prefix),
      site.access,
    );
    await time<unknown>(`${way} of ${FEW_KEYS} keys`, clear);
    await assertBothHold(site, { ...folder, count: 0 });
  }
}

async function clearPrefix({ site, keys, time }: StepContext): Promise<void> {
  const { prefixed } = foldersOf(keys);
  await time('keys --delete of a tenth', () => deleteFolder(site, prefixed), prefixed.count);
  await assertBothHold(site, { ...prefixed, count: 0 });
}

async function flushDatabase({ site, keys, time }: StepContext): Promise<void> {
  const { database } = foldersOf(keys);
  const redis = await site.connectRedis(FLUSHED_DATABASE);
  assertCount(await redis.dbsize(), database);
  await time('FLUSHDB of a tenth', () => redis.flushdb(), database.count);
  await assertBothHold(site, { ...database, count: 0 });
}

async function restoreArchive(context: StepContext): Promise<void> {
  const { site, primary } = context;
  await untilArchived(site.client(primary));
  await timeRestore(context, 'restore from the archive', ['restore', '--from', `${site.folder}/archive`]);
}

/** Times a command that makes a data directory, together with the start of a node on it. */
async function timeRestore(
  { site, keys, time }: StepContext,
  label: string,
  args: readonly string[],
): Promise<void> {
  const directory = `${site.folder}/restored`;
  try {
    const restore = async (): Promise<string> => {
      await site.run([...args, directory]);
      const serve = [LAUNCHER, 'serve', '--data-dir', directory, '--port', String(await freePort())];
      const restoredUrl = await site.start('spare', serve).readyUrl();
      await untilReady(restoredUrl, POLL_MS);
      return restoredUrl;
    };
    const url = await time(label, restore, keys);
    await assertHolds(new ShiplogClient({ ...openAccess(), url }), foldersOf(keys).rest);
  } finally {
    await site.process('spare').kill();
    await rm(directory, { recursive: true, force: true });
  }
}

async function deleteFolder(site: Site, folder: SessionFolder): Promise<void> {
  const args = ['keys', folder.prefix, '--delete', '--yes', ...site.urlFlags, ...site.accessFlags()];
  assertCount((await site.run<{ deleted: number }>(args)).deleted, folder);
}

async function untilArchived(primary: ShiplogClient): Promise<void> {
  const lsn = lsnOf((await primary.status()).positions.durable);
  const isArchived = async (): Promise<boolean> => {
    const { archive } = await primary.status();
    return archive?.position != null && lsnOf(archive.position) >= lsn;
  };
  await until(isArchived, POLL_MS, `the archive lacks LSN ${lsn}`, WAIT_MS_MAX);
}

async function assertBothHold(site: Site, folder: SessionFolder): Promise<void> {
  await site.recover();
  await Promise.all(NODE_NAMES.map((name) => assertHolds(site.client(name), folder)));
}

async function assertHolds(node: ShiplogClient, folder: SessionFolder): Promise<void> {
  assertCount(await node.countKeys({ prefix: folder.prefix }), folder);
}

function assertCount(found: number, { prefix, count }: SessionFolder): void {
  if (found !== count) throw new Error(`counted ${found} keys under ${prefix}, expected ${count}`);
}

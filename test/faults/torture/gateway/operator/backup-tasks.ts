/** The operator makes backups while the site writes, and restores them. */
import { readFileSync, rmSync } from 'node:fs';

import { freePort } from '../../../../support/free-port.ts';
import { withCompileCache } from '../../rig/compile-cache.ts';
import { spawnNode } from '../../rig/spawn-node.ts';
import { GATEWAY_PREFIX, storedRows } from '../pages/node-calls.ts';
import { censusOf, damageIn } from '../pages/page-check.ts';
import { newValue } from '../site/entries.ts';
import { insist } from '../site/lane.ts';
import { type Span, since } from '../site/register.ts';
import { type Desk, OPERATED_PREFIX, type Row, judgeRows, takeMark, withEffects } from './desk.ts';
import { documentsOf } from './shell.ts';

const TAG_MEMBER_COUNT = 200;
const OFFLINE = { isOffline: true };

/**
 * Imports an export over the live keys, while clients add to a large set as fast as they can. Each of their writes
 * frees pages that the export names. The set must keep the members that it had before the export.
 */
export async function exportAndImport(desk: Desk): Promise<void> {
  const { shell, random, clients, registers, workbench, tally } = desk;
  const tag = `tag:${newValue()}`;
  const members = Array.from({ length: TAG_MEMBER_COUNT }, newValue);
  await insist(desk, `fill ${tag}`, () => random.pick(clients).send('SADD', tag, ...members));

  const { url, position, beginMs } = await takeMark(desk);
  const file = workbench.path(`export-${newValue()}.ndjson`);
  if (
    (await shell.run('export', [file, '--prefix', OPERATED_PREFIX, '--min', position, '--url', url])) ===
    undefined
  ) {
    return;
  }
  const span = since(beginMs);
  const rows = documentsOf<Row>(readFileSync(file, 'utf8'));
  judgeRows(desk, 'shiplog export', rows, span);

  const effects = registers
    .filter((register) => rows.some(({ key }) => key === OPERATED_PREFIX + register.key))
    .map((register) => ({ register, values: register.valuesDuring(span).filter((value) => value !== null) }));
  const imported = new AbortController();
  await Promise.all([
    withEffects(effects, () => shell.run('import', [file, '--url', url])).finally(() => imported.abort()),
    ...clients.map(async (client) => {
      while (!imported.signal.aborted) await client.send('SADD', tag, newValue());
    }),
  ]);

  const stored = await insist(desk, `list ${tag}`, () =>
    storedRows(url, OPERATED_PREFIX + tag, { read: 'step' }),
  );
  const damage = damageIn(censusOf(stored), `${url} after shiplog import`)[0];
  tally.report(damage);
  if (damage === undefined) {
    const found = await insist(desk, `read ${tag}`, () => random.pick(clients).call('SMEMBERS', tag));
    const missing = new Set(members).difference(new Set(found as string[]));
    if (missing.size > 0) {
      tally.report({ kind: 'lost', key: tag, detail: `lacks ${missing.size} members after shiplog import` });
    }
  }
  await insist(desk, `delete ${tag}`, () => random.pick(clients).send('DEL', tag));
}

export async function restoreSnapshot(desk: Desk): Promise<void> {
  const { shell, workbench, marks } = desk;
  const { url, beginMs } = marks.at(-1)!;
  const directory = workbench.path(`restored-${newValue()}`);
  const file = `${directory}.snapshot`;
  if ((await shell.run('snapshot save', [url, file])) === undefined) return;
  const span = since(beginMs);
  if ((await shell.run('snapshot restore', [file, directory], OFFLINE)) === undefined) return;
  await judgeRestored(desk, 'a restored snapshot', directory, span);
  await shell.run('verify', [directory], OFFLINE);
  rmSync(file);
  rmSync(directory, { recursive: true });
}

/** The restore may fail if the archive has not got to the mark yet. */
export async function restoreArchive(desk: Desk): Promise<void> {
  const { shell, workbench, archiveUrl } = desk;
  const mark = desk.random.pick(desk.marks);
  const directory = workbench.path(`restored-${newValue()}`);
  if ((await shell.run('restore', ['--from', archiveUrl, '--at', mark.position, directory])) === undefined) {
    return;
  }
  await judgeRestored(desk, `the archive at ${mark.position}`, directory, mark);
  await shell.run('wal verify', [directory], OFFLINE);
  await shell.run('wal dump', [directory], OFFLINE);
  rmSync(directory, { recursive: true });
}

export async function verifyArchive({ shell, archiveUrl }: Desk): Promise<void> {
  await shell.run('archive list', [archiveUrl]);
  await shell.run('archive verify', [archiveUrl]);
}

/** Starts a node on a restored directory. The collections of all databases must be whole. */
async function judgeRestored(desk: Desk, name: string, dataDirectory: string, span: Span): Promise<void> {
  const node = spawnNode({
    workbench: desk.workbench,
    environment: withCompileCache(process.env),
    name: 'restored',
    dataDirectory,
    port: await freePort(),
  });
  await node.ready();
  const rows = await insist(desk, `list ${name}`, () => storedRows(node.url, GATEWAY_PREFIX));
  await node.stop();
  desk.tally.report(damageIn(censusOf(rows), name)[0]);
  judgeRows(desk, name, rows, span);
}

/** The operator reads and writes the site's live keys. */
import { globSync, renameSync } from 'node:fs';
import { basename, join } from 'node:path';

import { checkKey } from '../key-check.ts';
import { NO_MEMBER } from '../data-types.ts';
import { BUSY_UNDO_DATABASE } from '../pages/busy-undo.ts';
import { prefixOf } from '../pages/node-calls.ts';
import { newValue } from '../site/entries.ts';
import { insistOnUndo } from '../site/lane.ts';
import { since, until } from '../site/register.ts';
import { type Desk, OPERATED_LEDGERS, OPERATED_PREFIX, type Row, judgeRows, withEffects } from './desk.ts';
import { documentsOf } from './shell.ts';

/** The judges of the other databases would not accept a salvaged write. */
const SALVAGED_PREFIXES = [OPERATED_PREFIX, prefixOf(BUSY_UNDO_DATABASE)];

export async function writeKey({ shell, text, marks }: Desk): Promise<void> {
  const target = [OPERATED_PREFIX + text.key, '--url', marks.at(-1)!.url];
  const [set, edited] = [newValue(), newValue()];
  await withEffects([{ register: text, values: [set] }], () => shell.run('set', [...target, set]));
  const variables = { VISUAL: `printf ${edited} >` };
  await withEffects([{ register: text, values: [edited] }], () => shell.run('edit', target, { variables }));
}

export async function touchAndDelete({ shell, random, registers, nodeUrls }: Desk): Promise<void> {
  const url = ['--url', random.pick(nodeUrls)];
  await shell.run('touch', [OPERATED_PREFIX + random.pick(OPERATED_LEDGERS).key, '--ttl', '1d', ...url]);
  const register = random.pick(registers);
  await withEffects([{ register, values: [null] }], () =>
    shell.run('del', [OPERATED_PREFIX + register.key, ...url]),
  );
}

export async function countOnce({ shell, tally, marks }: Desk): Promise<void> {
  const key = `counter/${newValue()}`;
  const url = ['--url', marks.at(-1)!.url];
  if ((await shell.run('incr', [key, ...url])) === undefined) return;
  const count = await shell.run('get', [key, ...url]);
  if (count === undefined) return;
  const write = { command: ['INCR', key], outcome: 'acknowledged', detail: 'shiplog incr' } as const;
  tally.report(checkKey(key, new Map([[NO_MEMBER, count.trim()]]), [write])[0]);
}

export async function listKeys(desk: Desk): Promise<void> {
  const { url, position, beginMs } = desk.marks.at(-1)!;
  const output = await desk.shell.run('keys', [
    OPERATED_PREFIX,
    '--values',
    '--json',
    '--min',
    position,
    '--url',
    url,
  ]);
  if (output !== undefined) judgeRows(desk, 'shiplog keys', documentsOf(output), since(beginMs));
  await desk.shell.run('du', [OPERATED_PREFIX, '--url', url]);
}

export async function readPast({ shell, text, tally, marks }: Desk): Promise<void> {
  const key = OPERATED_PREFIX + text.key;
  const flags = ['--json', '--url', marks.at(-1)!.url];
  const outputs = {
    history: await shell.run('history', [key, ...flags]),
    watch: await shell.run('watch', ['--key', key, ...flags], { isEndless: true }),
  };
  for (const [command, output] of Object.entries(outputs)) {
    for (const { value } of documentsOf<Row>(output)) {
      tally.report(text.judge(`shiplog ${command}`, value ?? null, until(performance.now())));
    }
  }
}

export async function deleteRange({ shell, registers, marks }: Desk): Promise<void> {
  await withEffects(
    registers.map((register) => ({ register, values: [null] })),
    () => shell.run('keys', [OPERATED_PREFIX, '--delete', '--yes', '--url', marks.at(-1)!.url]),
  );
}

/** A node runs only two undos at once, and the site has undos of its own. So this one insists. */
export async function undoToMark(desk: Desk): Promise<void> {
  const { shell, random, registers, marks } = desk;
  const mark = random.pick(marks);
  const chosen = random.chance(0.5) ? random.pick(registers) : undefined;
  const range = chosen ? ['--key', OPERATED_PREFIX + chosen.key] : ['--prefix', OPERATED_PREFIX];
  await insistOnUndo(desk, `undo to ${mark.position}`, () =>
    withEffects(
      (chosen ? [chosen] : registers).map((register) => ({ register, values: register.valuesDuring(mark) })),
      () => shell.run('undo', [...range, '--to', mark.position, '--yes', '--url', marks.at(-1)!.url]),
    ),
  );
}

/** A failover here leaves only unacknowledged writes behind. The operator wants them anyway. */
export async function salvage({ shell, cluster, registers, marks }: Desk): Promise<void> {
  for (const { dataDirectory } of cluster.seats) {
    for (const path of globSync(join(dataDirectory, 'salvage/unacknowledged/*.ndjson'))) {
      renameSync(path, join(dataDirectory, 'salvage', basename(path)));
    }
  }
  const directories = cluster.seats.flatMap(({ dataDirectory }) => ['--data-dir', dataDirectory]);
  const list = async (): Promise<string[]> => {
    const output = await shell.run('salvage list', [...directories, '--json'], { isOffline: true });
    return (JSON.parse(output ?? '[]') as { readonly name: string }[]).map(({ name }) => name);
  };
  const names = await list();
  for (const name of names) {
    const file = [name, ...directories, '--url', marks.at(-1)!.url];
    const rows = documentsOf<Row>(await shell.run('salvage show', [...file, '--json']));
    const keys = new Set(
      rows
        .map(({ key = '' }) => key)
        .filter((key) => SALVAGED_PREFIXES.some((prefix) => key.startsWith(prefix))),
    );
    const scope = keys.size === 0 ? ['--dry-run'] : [...keys].flatMap((key) => ['--key', key]);
    const flags = ['--absent', '--overwrite', '--yes', ...scope];
    await withEffects(
      registers
        .filter(({ key }) => keys.has(OPERATED_PREFIX + key))
        .map((register) => ({
          register,
          values: register.valuesDuring(until(performance.now())),
          success: 'optional',
        })),
      () => shell.run('salvage apply', [...file, ...flags]),
    );
  }
  // A file whose keys were all applied is done already.
  const left = names.length === 0 ? [] : await list();
  if (left.length > 0) await shell.run('salvage done', [...left, ...directories], { isOffline: true });
}

/**
 * Keys by their order: what a page of them takes in a small table and in a huge one, and what it takes to
 * delete many.
 */
import { keyAt } from '../../../lib/cli/bench/protocol.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { median } from '../statistics.ts';
import { readP99Ms } from './deleted-keys.ts';
import { importKeys } from './import-lines.ts';
import { type Rig, type RunningNode, until } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, atMost } from './row.ts';

/** Of `keys`. */
const SMALL = 0.1;
const HUGE = 100;
const DELETED = 10;
const PAGE_KEYS = 1_000;
const PAGES = 50;
/** They stay, and are read meanwhile. */
const READ_KEYS = 100;
const POLL_MS = 100;

export interface KeyRangesResult {
  /** Of each page. */
  readonly smallMs: readonly number[];
  readonly hugeMs: readonly number[];
  readonly deletions: readonly Deletion[];
}

interface Deletion {
  readonly deletingS: number;
  readonly idleP99Ms: number;
  readonly deletingP99Ms: number;
}

export const keyRanges: Row = {
  name: 'key-ranges',
  run: async (rig) => renderKeyRanges(await measureKeyRanges(rig), rig.options),
};

export async function measureKeyRanges(rig: Rig): Promise<KeyRangesResult> {
  const { keys, valueBytes, seconds } = rig.options;
  const smallMs = await pagesOf(rig, SMALL * keys);
  const hugeMs = await pagesOf(rig, HUGE * keys);

  const node = await rig.serve({ dataDirectory: rig.newPath('key-ranges'), core: null });
  // Reads last as long as the deletion of the round before.
  let readS = seconds;
  const deletions = await rig.rounds(async (_count, onStep) => {
    await importKeys(node.url, DELETED * keys, valueBytes);
    await untilApplied(node);
    onStep('reads, and nothing else');
    const idleP99Ms = await readP99Ms(node.url, rig.options, readS);
    onStep(`deleting ${DELETED * keys} keys`);
    const [deletingS, deletingP99Ms] = await Promise.all([
      deleteFrom(node, keyAt(READ_KEYS)),
      readP99Ms(node.url, rig.options, readS),
    ]);
    readS = deletingS;
    return { deletingS, idleP99Ms, deletingP99Ms };
  });
  return { smallMs, hugeMs, deletions };
}

async function pagesOf(rig: Rig, keys: number): Promise<readonly number[]> {
  const node = await rig.serve({ dataDirectory: await rig.table(keys), core: null });
  await untilApplied(node);
  rig.options.onStep(`pages of ${PAGE_KEYS} of ${keys} keys`);
  const times: number[] = [];
  for (let page = 0; page < PAGES; page += 1) {
    const startMs = performance.now();
    const response = await fetch(
      `${node.url}/keys?after=${keyAt(Math.floor((page / PAGES) * keys))}&limit=${PAGE_KEYS}`,
    );
    const body = await response.text();
    if (response.status !== 200) throw new Error(`a page was answered with ${response.status}: ${body}`);
    times.push(performance.now() - startMs);
  }
  await rig.stop(node);
  return times;
}

/** The first list waits for the table to follow the log. */
async function untilApplied({ url }: RunningNode): Promise<void> {
  await until(
    async () => (await fetch(`${url}/keys?limit=1`)).status === 200,
    POLL_MS,
    `${url} lists no keys`,
  );
}

async function deleteFrom({ url }: RunningNode, first: string): Promise<number> {
  const startMs = performance.now();
  const response = await fetch(`${url}/keys?from=${first}`, { method: 'DELETE' });
  const said = await response.text();
  if (!said.includes('"type":"done"')) throw new Error(`keys were not deleted: ${said.slice(-500)}`);
  return (performance.now() - startMs) / 1_000;
}

export function renderKeyRanges(
  { smallMs, hugeMs, deletions }: KeyRangesResult,
  { keys, connections, valueBytes }: RowsOptions,
): RowReport {
  const larger = median(hugeMs) / median(smallMs);
  const slower = deletions.map(({ deletingP99Ms, idleP99Ms }) => deletingP99Ms / idleP99Ms);
  const all = (figure: keyof Deletion): readonly number[] => deletions.map((deletion) => deletion[figure]);
  const method =
    `${PAGES} pages of ${whole(PAGE_KEYS)} keys each, from all over the table, one after the other. ` +
    `Then ${whole(DELETED * keys)} keys with values of ${valueBytes} bytes are deleted by one request, ` +
    `all but ${READ_KEYS}, which ${connections} connections read meanwhile.`;
  const rows = [
    [`a page, ${whole(SMALL * keys)} keys`, ms(median(smallMs))],
    [`a page, ${whole(HUGE * keys)} keys`, ms(median(hugeMs))],
    ['p99 of GET, idle', ms(median(all('idleP99Ms')))],
    ['p99 of GET, while keys are deleted', ms(median(all('deletingP99Ms')))],
  ];
  return {
    findings: [
      {
        what: `a page of keys, ${whole(HUGE * keys)} in the table`,
        measured: `${larger.toFixed(2)} × ${whole(SMALL * keys)}`,
        atLeast: atMost([larger], 3, '×'),
        aim: null,
      },
      {
        what: `${whole(DELETED * keys)} keys deleted by one request`,
        measured: `${withRange(all('deletingS'))} s`,
        atLeast: atMost(all('deletingS'), 15, 's'),
        aim: null,
      },
      {
        what: 'p99 of GET while they are deleted',
        measured: `${withRange(slower)} × idle`,
        atLeast: atMost(slower, 2, '×'),
        aim: null,
      },
    ],
    text: [method, '', ...table(['', 'took'], rows)].join('\n'),
  };
}

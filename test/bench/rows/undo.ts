/** `shiplog undo` of a deleted prefix in a large table, while clients write. Every key is checked afterwards. */
import { setTimeout as wait } from 'node:timers/promises';
import { connect } from '../../../lib/client/index.ts';
import { jsonLines } from '../../../lib/client/request/json-lines.ts';
import type { UndoReport } from '../../../lib/protocol/undo-document.ts';
import { ms, table, whole } from '../markdown.ts';
import { archiveFlags, timeCommand, untilArchived } from './archiving.ts';
import { importAll, linesOf } from './import-lines.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport, RowsOptions } from './row.ts';

/** The table has this many times `keys`. The first `keys` of them are deleted. */
const TABLE_FACTOR = 10;
const PREFIX = 'order/';
const WRITERS = 8;
/** A writer visits its keys in steps of this prime, which scatters its writes over the table. */
const STRIDE = 7_919;

export interface UndoRun {
  readonly previewS: number;
  readonly undoS: number;
  /** The writes of other clients before the deletion, and during the undo. */
  readonly before: WriteFigures;
  readonly during: WriteFigures;
}

interface WriteFigures {
  readonly writesPerS: number;
  readonly longestMs: number;
}

export const undo: Row = {
  name: 'undo',
  heading: 'Undo',
  run: async (rig) => renderUndo(await measureUndo(rig), rig.options),
};

/** @throws Error unless every key has the value that it should have after each undo. */
export async function measureUndo(rig: Rig): Promise<UndoRun> {
  const { keys, seconds, onStep } = rig.options;
  const flags = archiveFlags(rig.newPath('archive'), rig.options);
  const { url } = await rig.serve({ dataDirectory: rig.newPath('node'), core: null, flags });
  const model = new TableModel(rig.options);
  onStep(`importing ${model.size} keys`);
  await importAll(
    url,
    model.size,
    linesOf(model.size, (index) => model.rowAt(index)),
  );
  await untilArchived(url);

  onStep(`deleting ${keys} keys`);
  const [before] = await whileWriting(url, model, () => wait(seconds * 1_000));
  const to = new Date().toISOString();
  await whileWriting(url, model, () => timeCommand(['keys', PREFIX, '--delete', '--yes', '--url', url]));
  if ((await connect(url).get(model.rowAt(0).key)) !== undefined) throw new Error('nothing was deleted');

  onStep('undoing');
  const command = ['undo', '--prefix', PREFIX, '--to', to, '--url', url];
  const [, preview] = await whileWriting(url, model, () => timeCommand([...command, '--dry-run']));
  const [during, done] = await whileWriting(url, model, () => timeCommand([...command, '--yes']));
  const { counts } = done.result as UndoReport;
  if (counts.restored !== keys || counts.reverted + counts.deleted > 0) {
    throw new Error(`the undo reports ${JSON.stringify(counts)}, expected ${keys} restored keys`);
  }

  onStep(`checking ${model.size} keys`);
  await checkTable(url, model);
  return { previewS: preview.tookS, undoS: done.tookS, before, during };
}

/** Knows what each key should hold. Keys are numbered in their order, and no two have the same value. */
class TableModel {
  readonly size: number;
  readonly #deletedCount: number;
  readonly #valueBytes: number;
  readonly #versions: Uint32Array;
  readonly #writeCounts = new Uint32Array(WRITERS);

  constructor({ keys, valueBytes }: RowsOptions) {
    this.size = TABLE_FACTOR * keys;
    this.#deletedCount = keys;
    this.#valueBytes = valueBytes;
    this.#versions = new Uint32Array(this.size);
  }

  rowAt(index: number): { readonly key: string; readonly value: string } {
    return {
      key: `${index < this.#deletedCount ? PREFIX : 'user/'}${String(index).padStart(9, '0')}`,
      value: `${index}.${this.#versions[index]}`.padEnd(this.#valueBytes, 'v'),
    };
  }

  /** Returns a writer's next write. It is outside the prefix, and no other writer has that key. */
  nextWrite(writer: number): { readonly key: string; readonly value: string } {
    const keysPerWriter = Math.floor((this.size - this.#deletedCount) / WRITERS);
    const count = (this.#writeCounts[writer]! += 1);
    const index = this.#deletedCount + writer * keysPerWriter + ((count * STRIDE) % keysPerWriter);
    this.#versions[index]! += 1;
    return this.rowAt(index);
  }
}

/** Runs `work` while each writer sends one write after another. */
async function whileWriting<Result>(
  url: string,
  model: TableModel,
  work: () => Promise<Result>,
): Promise<readonly [WriteFigures, Result]> {
  const db = connect(url);
  const state = { isOver: false, written: 0, longestMs: 0 };
  const write = async (writer: number): Promise<void> => {
    while (!state.isOver) {
      const { key, value } = model.nextWrite(writer);
      const beganMs = performance.now();
      await db.set(key, value);
      state.longestMs = Math.max(state.longestMs, performance.now() - beganMs);
      state.written += 1;
    }
  };
  const startMs = performance.now();
  const writers = Array.from({ length: WRITERS }, (_, writer) => write(writer));
  const [result] = await Promise.all([work().finally(() => (state.isOver = true)), ...writers]);
  const writesPerS = (1_000 * state.written) / (performance.now() - startMs);
  return [{ writesPerS, longestMs: state.longestMs }, result];
}

async function checkTable(url: string, model: TableModel): Promise<void> {
  const response = await fetch(`${url}/export`);
  let index = 0;
  for await (const line of jsonLines(response.body!)) {
    const { key, value } = line as { readonly key?: string; readonly value?: string };
    // The header and the footer have no key.
    if (key === undefined) continue;
    const expected = model.rowAt(index);
    if (key !== expected.key || value !== expected.value) {
      throw new Error(`the table has ${JSON.stringify(line)}, expected ${JSON.stringify(expected)}`);
    }
    index += 1;
  }
  if (index !== model.size) throw new Error(`the table has ${index} keys, expected ${model.size}`);
}

export function renderUndo(run: UndoRun, { keys, valueBytes }: RowsOptions): RowReport {
  const rows = (['before', 'during'] as const).map((phase) => [
    `${phase} the undo`,
    whole(run[phase].writesPerS),
    ms(run[phase].longestMs),
  ]);
  return {
    lines: [
      `\`shiplog undo\` takes ${run.undoS.toFixed(1)} s to bring back ${whole(keys)} deleted keys among ${whole(TABLE_FACTOR * keys)} keys in total. A preview with \`--dry-run\` takes ${run.previewS.toFixed(1)} s.`,
      `Each value is ${valueBytes} bytes long. The single node can use all cores, and its archive is on the same disk as its data.`,
      `Meanwhile, ${WRITERS} clients overwrite other keys. The table shows how much the undo slows these clients down:`,
      '',
      ...table(['', 'writes/s', 'longest wait'], rows),
    ],
  };
}

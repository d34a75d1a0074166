import { readableBytes } from '../base/readable-units.ts';
import type { Usage } from '../protocol/usage-document.ts';
import { queryOf } from '../client/calls/calls.ts';
import type { Access } from './access.ts';
import { type FolderSizes, type Scan, measureFolder, measurePrefixes, restOf } from './folder-sizes.ts';
import { parentOf } from './folders.ts';
import { amount, digits } from './formats.ts';
import { byId, fillTable, keysUnder, link, say, withBar } from './page.ts';
import { TaskDialog } from './task-dialog.ts';

/** Shows what takes the space under a prefix. The node scans its table for that, so only a click asks it. */
export class SizesView {
  readonly #access: Access;
  readonly #dialog: TaskDialog;
  #prefix = '';

  constructor(access: Access) {
    this.#access = access;
    this.#dialog = new TaskDialog(access, 'sizes');
    byId('button', 'sizes-up').addEventListener('click', () => void this.open([parentOf(this.#prefix)]));
  }

  open(wanted: readonly string[]): Promise<void> {
    const prefix = (this.#prefix = wanted[0]!);
    byId('button', 'sizes-up').hidden = prefix === '' || wanted.length > 1;
    for (const id of ['folder-sizes', 'key-sizes']) fillTable(id, []);
    this.#dialog.open(`Sizes of ${keysUnder(wanted.join(', '))}`);
    return this.#dialog.run(async (signal) => {
      const scan: Scan = (scanned, delimiter) =>
        this.#access.document(`/usage${queryOf({ prefix: scanned, delimiter, limit: 1_000 })}`, { signal });
      const asked = this.#access.prefixesToAsk(wanted);
      const isOneFolder = asked.length === 1 && asked[0] === prefix;
      this.#show(await (isOneFolder ? measureFolder(scan, prefix) : measurePrefixes(scan, asked)));
    }, 'The node is reading these keys …');
  }

  #show(sizes: FolderSizes): void {
    const { total, folders, largestKeys } = sizes;
    const rowOf = (name: Node | string, { keys, bytes, permanentBytes }: Usage): (Node | string)[] => [
      withBar(name, bytes, total.bytes),
      readableBytes(bytes),
      digits(keys),
      readableBytes(permanentBytes),
    ];
    const rows = folders.map(({ prefix, ...usage }) =>
      rowOf(
        link(prefix, { prefix }, () => void this.open([prefix])),
        usage,
      ),
    );
    const rest = restOf(sizes);
    if (rest.keys > 0) rows.push(rowOf(rows.length > 0 ? 'other keys' : 'keys in no folder', rest));
    fillTable('folder-sizes', rows);
    fillTable(
      'key-sizes',
      largestKeys.map(({ key, bytes }) => [this.#dialog.linkTo(key), readableBytes(bytes)]),
    );
    say(
      this.#dialog.note,
      `${readableBytes(total.bytes)} in ${amount(total.keys, 'key')}. On disk, indexes and the log come on top.`,
    );
  }
}

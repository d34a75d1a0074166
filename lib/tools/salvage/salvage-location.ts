/** Finds salvage files, which hold the writes that a failover discarded. */
import { ShiplogError } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { type ListedSalvage, listSalvage } from '../../cluster/salvage/salvage-directory.ts';

export type LocatedSalvage = ListedSalvage & { readonly dataDirectory: string };

/**
 * Lists the files that are not marked as done. It takes no lock, so the node may be running.
 * @throws ShiplogError `bad-request` if a data directory does not exist. An empty list would hide a typo.
 */
export async function locateSalvage(
  disk: Disk,
  dataDirectories: readonly string[],
): Promise<readonly LocatedSalvage[]> {
  const located: LocatedSalvage[] = [];
  for (const dataDirectory of dataDirectories) {
    if (!(await disk.exists(dataDirectory))) {
      throw new ShiplogError(
        'bad-request',
        `there is no data directory ${dataDirectory}: name that of the node with --data-dir; ` +
          `\`shiplog status\` says which nodes keep salvage files, and where`,
      );
    }
    for (const file of await listSalvage(disk, dataDirectory)) located.push({ ...file, dataDirectory });
  }
  return located;
}

/**
 * Returns the entry of `files` that is called `name`. Without a name, returns the only entry, or undefined if
 * the list is empty.
 * @throws ShiplogError `not-found` if no file has that name.
 * @throws ShiplogError `bad-request` if several files could be meant.
 */
export function chooseSalvage(
  files: readonly LocatedSalvage[],
  name: string | undefined,
): LocatedSalvage | undefined {
  if (name === undefined) {
    if (files.length <= 1) return files[0];
    throw new ShiplogError(
      'bad-request',
      `there are ${files.length} salvage files, name one of them: ` +
        files.map((file) => file.name).join(', '),
    );
  }
  const found = files.filter(
    (file) => file.name === name || file.name === `${name}.ndjson` || file.path === name,
  );
  if (found.length === 0) {
    throw new ShiplogError(
      'not-found',
      'there is no open salvage file ' +
        `${name}${files.length === 0 ? '' : `, only ${files.map((file) => file.name).join(', ')}`}`,
    );
  }
  if (found.length > 1) {
    throw new ShiplogError(
      'bad-request',
      `${name} is in more than one data directory; name the file: ` +
        found.map((file) => file.path).join(', '),
    );
  }
  return found[0];
}

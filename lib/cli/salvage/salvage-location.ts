/**
 * Finds salvage files, which hold the writes that a failover discarded. The user names either the data
 * directories to search, or one file.
 */
import type { Command } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { loadConfig } from '../../server/config/load.ts';
import { type ListedSalvage, listSalvage } from '../../cluster/salvage/salvage-directory.ts';
import type { CommandContext } from '../command-context.ts';
import { configInput } from '../arguments/config-flags.ts';

export interface SalvageLocationOptions {
  readonly dataDir?: readonly string[];
  readonly config?: readonly string[];
}

export type LocatedSalvage = ListedSalvage & { readonly dataDirectory: string };

export function addLocationOptions(command: Command): Command {
  return command
    .option(
      '--data-dir <directory>',
      'data directory of the node that set them aside; may be given again (default: that of `shiplog serve`)',
      collect,
    )
    .option(
      '--config <file>',
      'configuration file that names the data directory; may be given again',
      collect,
    );
}

/** Collects the values of an option that may be given several times. */
export function collect(value: string, previous: readonly string[] | undefined): readonly string[] {
  return [...(previous ?? []), value];
}

/**
 * Lists the salvage files (writes lost in a failover) that the operator has not yet marked as done. It does
 * not lock the data directory, so the node may be running.
 * @throws ShiplogError `bad-config` if a node's configuration is invalid.
 * @throws ShiplogError `bad-request` if a data directory does not exist. An empty list would hide a typo.
 */
export async function locateSalvage(
  context: CommandContext,
  options: SalvageLocationOptions,
): Promise<readonly LocatedSalvage[]> {
  const { disk } = context.environment;
  const located: LocatedSalvage[] = [];
  for (const dataDirectory of await dataDirectoriesOf(context, options)) {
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

async function dataDirectoriesOf(
  { environment, variables }: CommandContext,
  { dataDir, config }: SalvageLocationOptions,
): Promise<readonly string[]> {
  const directories = new Set((dataDir ?? []).map(withoutSlash));
  const configFiles = config ?? (directories.size === 0 ? [undefined] : []);
  for (const file of configFiles) {
    const { values } = await loadConfig(
      environment.disk,
      configInput(file === undefined ? {} : { config: file }, variables),
    );
    directories.add(withoutSlash(values.dataDir));
  }
  return [...directories];
}

function withoutSlash(path: string): string {
  return path.length > 1 ? path.replace(/\/+$/, '') : path;
}

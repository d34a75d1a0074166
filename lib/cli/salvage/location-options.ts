/** The options that tell `shiplog salvage` which data directories to search. */
import type { Command } from 'commander';
import { type LocatedSalvage, locateSalvage } from '../../tools/salvage/salvage-location.ts';
import { loadConfig } from '../../config/load.ts';
import type { CommandContext } from '../command-context.ts';
import { directoryParser } from '../arguments/directory-argument.ts';
import { configInput } from '../arguments/config-flags.ts';

export interface SalvageLocationOptions {
  readonly dataDir?: readonly string[];
  readonly config?: readonly string[];
}

const parseDataDirectory = directoryParser("Run `shiplog salvage` on the node's own machine.");

export function addLocationOptions(command: Command): Command {
  return command
    .option(
      '--data-dir <directory>',
      'data directory of the node that has the salvage files; may be repeated (default: the same ' +
        'as for `shiplog serve`)',
      (text, previous: readonly string[] | undefined) => collect(parseDataDirectory(text), previous),
    )
    .option('--config <file>', 'configuration file that names the data directory; may be repeated', collect);
}

/** Collects the values of an option that may be given several times. */
export function collect(value: string, previous: readonly string[] | undefined): readonly string[] {
  return [...(previous ?? []), value];
}

/**
 * Lists the open salvage files in the data directories that the options name.
 * @throws ShiplogError `bad-config` if a node's configuration is invalid, and the errors of `locateSalvage`.
 */
export async function salvageFilesOf(
  context: CommandContext,
  options: SalvageLocationOptions,
): Promise<readonly LocatedSalvage[]> {
  return await locateSalvage(context.environment.disk, await dataDirectoriesOf(context, options));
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

/** `shiplog salvage done` puts files away. */
import { dirname } from 'node:path';
import type { Command } from 'commander';
import type { Disk } from '../../env/disk/disk.ts';
import { markSalvageDone } from '../../cluster/salvage/salvage-directory.ts';
import type { CommandContext } from '../command-context.ts';
import { JSON_OPTION } from '../arguments/common-options.ts';
import { type SalvageLocationOptions, addLocationOptions, salvageFilesOf } from './location-options.ts';
import { withDirectoryOwner } from '../files/directory-owner.ts';
import { type LocatedSalvage, chooseSalvage } from '../../tools/salvage/salvage-location.ts';

export function addDone(salvage: Command, context: CommandContext): void {
  const done = salvage
    .command('done')
    .summary('mark salvage files as dealt with')
    .description('Marks salvage files as dealt with, by moving them to salvage/done/. Nothing is deleted.')
    .argument('<names...>', 'the files, as `salvage list` names them')
    .option(...JSON_OPTION);
  addLocationOptions(done)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog salvage done 1.c04d-42 --data-dir /var/lib/shiplog/primary`,
    )
    .action(async (names: readonly string[], options: SalvageLocationOptions & { json?: boolean }) => {
      const located = await salvageFilesOf(context, options);
      // Look up all the named files before moving any, so that a mistyped name leaves every file in place.
      const files = [...new Set(names.map((name) => chooseSalvage(located, name)!))];
      const moved: { readonly name: string; readonly movedTo: string }[] = [];
      for (const file of files) {
        moved.push({ name: file.name, movedTo: await markDone(context.environment.disk, file) });
      }
      if (options.json === true) context.terminal.json(moved);
      else for (const { name, movedTo } of moved) context.terminal.success(`${name} is ${movedTo} now`);
    });
}

/** Moves a salvage file to `salvage/done/`, which marks it as handled. Returns the file's new path. */
export function markDone(disk: Disk, { dataDirectory, name, path }: LocatedSalvage): Promise<string> {
  return withDirectoryOwner(dirname(path), () => markSalvageDone(disk, dataDirectory, name));
}

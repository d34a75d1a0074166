/** `shiplog salvage list` lists the files that wait for a decision. */
import type { Command } from 'commander';
import type { CommandContext } from '../command-context.ts';
import { JSON_OPTION } from '../arguments/common-options.ts';
import { type SalvageLocationOptions, addLocationOptions, salvageFilesOf } from './location-options.ts';
import type { LocatedSalvage } from '../../tools/salvage/salvage-location.ts';
import { readableBytes } from '../../base/readable-units.ts';

export function addList(salvage: Command, context: CommandContext): void {
  const list = salvage
    .command('list')
    .summary('list the salvage files that still need a decision')
    .description('Lists the salvage files that you have not yet applied or marked as done.')
    .option(...JSON_OPTION);
  addLocationOptions(list)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog salvage list --data-dir /var/lib/shiplog/primary
  $ shiplog salvage list --config /etc/shiplog/a.json --config /etc/shiplog/b.json --json

Exit code 5: a file is damaged.`,
    )
    .action(async (options: SalvageLocationOptions & { json?: boolean }) => {
      const { terminal, exitWith } = context;
      const files = await salvageFilesOf(context, options);
      if (options.json === true) terminal.json(files.map(documentOf));
      else if (files.length === 0) {
        terminal.success('nothing waits');
      } else {
        terminal.table(
          ['file', 'operations', 'size', 'after', 'written', 'content', 'data directory'],
          files.map(rowOf),
          ['size', 'after', 'written', 'data directory'],
        );
      }
      for (const file of files) {
        if (file.state !== 'damaged') continue;
        terminal.fail(file.error.message);
        exitWith('notEqual');
      }
    });
}

function rowOf(file: LocatedSalvage): readonly string[] {
  if (file.state === 'damaged') return [file.name, '-', '-', '-', '-', 'damaged', file.dataDirectory];
  const { header, operationCount, sizeBytes } = file;
  return [
    file.name,
    String(operationCount),
    readableBytes(sizeBytes),
    header.forkPosition,
    timeOf(header.writtenAtMs),
    header.isComplete ? 'complete' : 'not complete',
    file.dataDirectory,
  ];
}

export function documentOf(file: LocatedSalvage): unknown {
  const { state, name, path, dataDirectory } = file;
  if (state === 'damaged') return { name, path, dataDirectory, state, error: file.error.message };
  const { epochs: _, ...header } = file.header;
  return {
    name,
    path,
    dataDirectory,
    state,
    ...header,
    operations: file.operationCount,
    sizeBytes: file.sizeBytes,
  };
}

function timeOf(wallMs: number): string {
  return new Date(wallMs).toISOString();
}

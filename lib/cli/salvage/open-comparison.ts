/** `show` and `apply` both compare a file with the cluster. They share these arguments and messages. */
import type { CommandContext } from '../command-context.ts';
import { parseText, urlsIn } from '../arguments/common-options.ts';
import { type SalvageLocationOptions, collect } from './location-options.ts';
import { clientOf, defaultUrl, firstToAsk } from '../connection/node-client.ts';
import { findPrimaryWithProgress } from '../status/slow-nodes.ts';
import type { ClientFiles } from '../../env/observe/command-line.ts';
import { SalvageComparison } from '../../tools/salvage/salvage-comparison.ts';
import { OPERATION_CLASSES, type OperationClass } from '../../tools/salvage/salvage-classification.ts';
import type { LocatedSalvage } from '../../tools/salvage/salvage-location.ts';

export interface ComparisonFlags extends SalvageLocationOptions, ClientFiles {
  readonly url?: string;
  readonly key?: readonly string[];
  readonly json?: boolean;
}

export const NAME_ARGUMENT = [
  '[name]',
  'the salvage file, as `salvage list` names it; optional if there is only one',
] as const;
export const KEY_OPTION = [
  '--key <key>',
  'use only this key from the file; may be repeated',
  (value: string, previous: readonly string[] | undefined) => collect(parseText(value), previous),
] as const;

export async function openComparison(
  context: CommandContext,
  file: LocatedSalvage,
  { url, key }: ComparisonFlags,
  { needsPrimary }: { readonly needsPrimary: boolean },
): Promise<SalvageComparison> {
  const comparison = await SalvageComparison.open(file, {
    disk: context.environment.disk,
    keys: key,
    needsPrimary,
    startProgress: (pass) => context.terminal.progress(pass),
    findPrimary: async () => {
      const first = clientOf(context, await firstToAsk(context, urlsIn(url ?? defaultUrl(context))));
      return { first, ...(await findPrimaryWithProgress(context, { url: first.url })) };
    },
  });
  remarkOn(context, comparison);
  return comparison;
}

/**
 * Prints a warning for each of these problems:
 * - The salvage file lacks some of the operations that the failover discarded.
 * - There is no primary, so the file is compared with a node whose data may be stale.
 */
function remarkOn(
  { terminal }: CommandContext,
  { reader, client, nodeName, isPrimary }: SalvageComparison,
): void {
  const { header } = reader;
  if (!header.isComplete) {
    terminal.warn(
      `${reader.path} is not complete: for the operations after ${header.forkPosition} through ` +
        `${header.completeAfterPosition} it has only values that were still in the table, ` +
        `and no deletes; what is left of the log is in the directory ${header.generation}`,
    );
  }
  if (!isPrimary) {
    terminal.warn(`there is no primary: compared with ${nodeName} (${client.url}), which may be behind`);
  }
}

export const CLASS_WORDS: Readonly<Record<OperationClass, string>> = {
  'still-newest': 'still newest',
  superseded: 'superseded',
  absent: 'absent now',
  'in-place': 'in place',
};

export function countsInWords(counts: Readonly<Record<OperationClass, number>>): string {
  const parts = OPERATION_CLASSES.filter((each) => counts[each] > 0).map(
    (each) => `${counts[each]} ${CLASS_WORDS[each]}`,
  );
  return parts.length === 0 ? 'no writes' : parts.join(', ');
}

import type { Command } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { sleep } from '../../env/time/clock.ts';
import { SALVAGE_DIRECTORY } from '../../cluster/salvage/salvage-file.ts';
import { printable } from '../../env/observe/printable.ts';
import type { CommandContext } from '../command-context.ts';
import { JSON_OPTION, parseNode, withAccessOptions } from '../arguments/common-options.ts';
import { clientOf } from '../connection/node-client.ts';
import { canAsk, isConfirmed } from '../terminal/question.ts';

/**
 * A rejoining node may have writes that the primary lacks. The node first saves those writes in a "salvage
 * file". The command waits this long for the file, in order to print its path. If the file takes longer, the
 * user can find the path with `shiplog status`.
 */
const SALVAGE_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 200;

export function addRejoinCommand(program: Command, context: CommandContext): void {
  const rejoin: Command = withAccessOptions(program.command('rejoin'));
  rejoin
    .summary('make a diverged or damaged replica follow the primary again')
    .description(
      'Makes a diverged replica follow the primary again. A replica has diverged if it has writes ' +
        'that the primary lacks. It then stops replicating, and waits for this command. After you ' +
        'confirm, the replica moves those writes to a salvage file and resumes replication. A former ' +
        'primary does this automatically. The command also repairs a replica whose table is damaged: ' +
        "the replica copies the primary's data, and keeps its old data on disk.",
    )
    .argument('<url>', 'URL or name of the node that has diverged, or whose table is damaged', parseNode)
    .option('--yes', 'do not ask for confirmation')
    .option(...JSON_OPTION)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog rejoin http://10.0.0.3:4455
  $ shiplog rejoin http://10.0.0.3:4455 --yes`,
    )
    .action(async (url: string, options: { yes?: boolean; json?: boolean }) => {
      const { terminal } = context;
      if (options.yes !== true && !canAsk(context)) {
        rejoin.error('error: there is no terminal to ask at: add --yes to go on without being asked');
      }
      const client = clientOf(context, url);
      const before = await client.status();
      const { name, state, fence, table } = before;
      const isDamaged = fence === null && table.verdict === 'damaged';
      if (fence === null && !isDamaged) {
        throw new ShiplogError('bad-request', `${name} (${url}) needs no rejoin: it is ${state}`);
      }
      if (fence?.isForeign === true) {
        throw new ShiplogError('bad-request', `${name} (${url}) has nothing to set aside: ${fence.reason}`);
      }
      terminal.note(
        printable(
          fence === null
            ? `the table of ${name} is damaged since ${table.position}: ${table.reason}`
            : `${name} is ${state}: ${fence.reason}`,
        ),
      );
      const question = isDamaged
        ? `Replace the data of ${name} by the primary's, and keep the old one beside it?`
        : `Set these operations aside in a salvage file of ${name}, and have it follow the primary?`;
      if (options.yes !== true && !(await isConfirmed(context, question))) {
        terminal.note('nothing was changed');
        context.exitWith('failed');
        return;
      }
      await client.rejoin();
      const file = isDamaged ? undefined : await waitForSalvageFile(context, client, before);
      if (options.json === true) {
        terminal.json({ node: name, url, ...(file !== undefined && { salvageFile: file }) });
      } else {
        terminal.success(
          `${name} ${isDamaged ? 'fetches a snapshot' : `sets them aside${file === undefined ? '' : ` in ${printable(file)}`}`} ` +
            `and follows; \`${commandLine(['shiplog', 'status', url], {})}\` shows how far it is`,
        );
      }
    });
}

/**
 * Waits for the rejoining node to write a salvage file, which saves the operations that the primary lacks.
 * @returns the file's path on the node's machine. It is undefined if there was nothing to save, or if the
 * wait timed out.
 */
async function waitForSalvageFile(
  { environment: { clock } }: CommandContext,
  client: ShiplogClient,
  before: StatusDocument,
): Promise<string | undefined> {
  const endMs = clock.monotonicMs() + SALVAGE_TIMEOUT_MS;
  for (;;) {
    const { salvage, fence, dataDirectory } = await client.status();
    const name = salvage.find((each) => !before.salvage.includes(each));
    if (name !== undefined) return `${dataDirectory}/${SALVAGE_DIRECTORY}/${name}`;
    if (fence === null || clock.monotonicMs() > endMs) return undefined;
    await sleep(clock, POLL_INTERVAL_MS);
  }
}

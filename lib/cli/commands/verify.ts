import type { Command } from 'commander';
import { isShiplogError, messageOf } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import { type TableComparison, compareTables } from '../../client/admin/table-comparison.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { describeDamage } from '../../protocol/damage-search.ts';
import type { CommandContext } from '../command-context.ts';
import { JSON_OPTION, parseUrl, urlsIn, withAccessOptions } from '../arguments/common-options.ts';
import { clientOf } from '../connection/node-client.ts';

export function addVerifyCommand(program: Command, context: CommandContext): void {
  const verify = withAccessOptions(program.command('verify'));
  verify
    .summary('check stored data, or compare nodes')
    .description(
      'With a directory, checks that the log and the table of a stopped node are intact and agree ' +
        'with each other. With a file, checks that a backup is intact. ' +
        'With two or more URLs, compares the tables of running nodes at the same ' +
        'log position, and makes each node check its rows for corruption. The nodes keep accepting ' +
        'writes meanwhile.',
    )
    .argument('<dir-or-urls...>', 'one data directory or backup file, or the URLs of nodes')
    .option(...JSON_OPTION)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog verify /var/lib/shiplog/primary
  $ shiplog verify backup.shiplog
  $ shiplog verify http://127.0.0.1:4455 http://127.0.0.1:4466

Exit code 5: the data is corrupt, or the nodes differ.
Exit code 9: nothing wrong was found, but not everything could be checked.`,
    )
    .action(async (named: string[], options: { json?: boolean }) => {
      const targets = named.flatMap((target) => (target.includes('://') ? urlsIn(target) : [target]));
      const isUrl = targets.map((target) => target.includes('://'));
      if (targets.length === 1 && isUrl[0] === false) {
        // These imports are lazy because they load SQLite, which most commands don't need.
        if ((await context.environment.disk.describe(targets[0]!))?.kind === 'file') {
          const { verifyBackupFile } = await import('../inspect/verify-backup.ts');
          return verifyBackupFile(context, targets[0]!, options.json === true);
        }
        const { verifyDataDirectory } = await import('../inspect/verify-directory.ts');
        return verifyDataDirectory(context, targets[0]!, options.json === true);
      }
      if (isUrl.includes(false)) {
        verify.error('error: expected one directory, or URLs that begin with http:// or https://');
      }
      if (targets.length < 2) {
        verify.error('error: expected at least two URLs, a node is always equal to itself');
      }
      const urls = targets.map((target) => parseTarget(verify, target));
      return compareNodes(context, urls, options.json === true);
    });
}

/** Commander prints a parser's error only if it has called the parser itself. */
function parseTarget(verify: Command, target: string): string {
  try {
    return parseUrl(target);
  } catch (error) {
    return verify.error(`error: '${target}' is invalid. ${messageOf(error)}`);
  }
}

async function compareNodes(
  context: CommandContext,
  urls: readonly string[],
  asJson: boolean,
): Promise<void> {
  const { terminal, environment } = context;
  const comparison = await compareTables(
    urls.map((url) => clientOf(context, url)),
    environment.clock,
  ).catch((error: unknown) => {
    if (!isShiplogError(error, 'timeout')) throw error;
    terminal.fail(`not checked: ${error.message}`);
    context.exitWith('notChecked');
  });
  if (comparison === undefined) return;
  if (asJson) {
    terminal.json(comparison);
  } else {
    terminal.table(
      ['node', 'position', 'chain', 'rows', 'as written', 'sha256'],
      comparison.digests.map(({ url, position, chain, rowCount, sha256, isSound }) => [
        url,
        position,
        hex32(chain),
        String(rowCount),
        describeSound(isSound),
        terminal.isInteractive ? sha256.slice(0, 12) : sha256,
      ]),
      ['chain', 'position'],
    );
  }
  conclude(context, comparison);
}

function conclude({ terminal, exitWith }: CommandContext, { isEqual, digests }: TableComparison): void {
  const damaged = digests.filter(({ isSound }) => isSound === false);
  for (const { url } of damaged) {
    terminal.fail(
      `${url} has rows that differ from what it has written: if it is a replica, ` +
        `\`${commandLine(['shiplog', 'rejoin', url], {})}\` replaces its data`,
    );
  }
  if (!isEqual) {
    terminal.fail(
      'the nodes differ: keep all their data directories, ' +
        'and look at each with `shiplog verify DIRECTORY` while it is stopped',
    );
  }
  const collections = digests.find((digest) => digest.damagedCollections)?.damagedCollections;
  if (collections !== undefined) terminal.fail(describeDamage(collections));
  if (!isEqual || damaged.length > 0 || collections !== undefined) return exitWith('notEqual');
  const equal = `equal at ${digests[0]!.position}`;
  const unchecked = digests.filter(({ isSound }) => isSound !== true);
  if (unchecked.length === 0) return terminal.success(equal);
  terminal.fail(
    `${equal}, but these nodes could not check their own rows: ` +
      `${unchecked.map(({ url }) => url).join(', ')} (their version can not, or their messages say why)`,
  );
  exitWith('notChecked');
}

function describeSound(isSound: boolean | null | undefined): string {
  return isSound == null ? 'not checked' : isSound ? 'yes' : 'no';
}

import { Argument, type Command, InvalidArgumentError } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { LIMITABLE_SCOPES, SCOPES, type Scope } from '../../protocol/access-token.ts';
import { formatToken, newToken } from '../../config/token-file.ts';
import {
  NAME_EXPECTED,
  PREFIX_EXPECTED,
  formatTerms,
  isPrefix,
  isTokenName,
  likelyMistakesIn,
  mayHaveQuota,
} from '../../config/token-terms.ts';
import { parseText, quotaOption } from '../arguments/common-options.ts';
import type { CommandContext } from '../command-context.ts';

interface TokenOptions {
  readonly name?: string;
  readonly prefix?: readonly string[];
  readonly quota?: number;
}

export function addTokenCommand(program: Command, context: CommandContext): void {
  program
    .command('token')
    .summary('generate access tokens')
    .description('Generates access tokens.')
    .command('new')
    .summary('print new access tokens')
    .description(
      'Prints one new access token for each scope. Add the printed lines to the file that the ' +
        "node's tokenFile option names.",
    )
    .addArgument(
      new Argument(
        '[scopes...]',
        'the scopes to generate tokens for, listed below (default: all scopes)',
      ).choices(SCOPES),
    )
    .option('--name <name>', "name of the token's user, which appears in the node's log", parseName)
    .option('--prefix <prefix>', 'limit the token to keys with this prefix; may be repeated', addPrefix)
    .addOption(quotaOption())
    .addHelpText(
      'after',
      `
Scopes:
  admin         everything, including promote, forget and rejoin
  replication   requests between nodes, and reading keys
  client-write  writing and reading keys
  client-read   reading keys, including exports and snapshots
  monitor       status and metrics, which contain no keys or values

Examples:
  $ shiplog token new | install -m 640 -g shiplog /dev/stdin /etc/shiplog/tokens
  $ shiplog token new client-read >> /etc/shiplog/tokens
  $ shiplog token new client-write --name shop --prefix shop/ --prefix shared/
  $ shiplog token new client-write --name crawler --prefix crawler/ --quota 10GiB

A client's token file holds one of the printed lines, or only the token. A node reloads its token file
automatically when the file changes.`,
    )
    .action((named: readonly Scope[], { name, prefix: prefixes, quota: quotaBytes }: TokenOptions) => {
      const { terminal, environment } = context;
      const scopes = named.length === 0 ? SCOPES : named;
      if (prefixes !== undefined && !scopes.every((scope) => LIMITABLE_SCOPES.includes(scope))) {
        throw new ShiplogError('bad-flag', `--prefix needs the scope ${LIMITABLE_SCOPES.join(' or ')}`);
      }
      const terms = {
        ...(name !== undefined && { name }),
        ...(prefixes !== undefined && { prefixes }),
        ...(quotaBytes !== undefined && { quotaBytes }),
      };
      if (quotaBytes !== undefined && !scopes.every((scope) => mayHaveQuota(scope, terms))) {
        throw new ShiplogError('bad-flag', '--quota needs the scope client-write, --name and --prefix');
      }
      for (const mistake of likelyMistakesIn(formatTerms(terms))) terminal.warn(`the new line ${mistake}`);
      for (const scope of scopes) {
        terminal.write(`${formatToken(newToken(scope, environment.random, terms))}\n`);
      }
    });
}

function parseName(text: string): string {
  if (!isTokenName(text)) throw new InvalidArgumentError(`Expected ${NAME_EXPECTED}.`);
  return text;
}

function addPrefix(text: string, earlier: readonly string[] = []): readonly string[] {
  if (!isPrefix(parseText(text))) throw new InvalidArgumentError(`Expected ${PREFIX_EXPECTED}.`);
  return [...earlier, text];
}

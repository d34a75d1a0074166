import { Argument, type Command, InvalidArgumentError } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { LIMITABLE_SCOPES, SCOPES, type Scope } from '../../protocol/access-token.ts';
import { formatToken, newToken } from '../../server/config/token-file.ts';
import {
  NAME_EXPECTED,
  PREFIX_EXPECTED,
  QUOTA_EXPECTED,
  formatTerms,
  isPrefix,
  isTokenName,
  likelyMistakesIn,
  mayHaveQuota,
  parseQuota,
} from '../../server/config/token-terms.ts';
import { parseText } from '../arguments/common-options.ts';
import type { CommandContext } from '../command-context.ts';

interface TokenOptions {
  readonly name?: string;
  readonly prefix?: readonly string[];
  readonly quota?: number;
}

export function addTokenCommand(program: Command, context: CommandContext): void {
  program
    .command('token')
    .summary('make access tokens')
    .description('Makes access tokens.')
    .command('new')
    .summary('print new access tokens')
    .description(
      'Prints new access tokens as lines for the file that tokenFile names: one for each scope, ' +
        'or for those that are named.',
    )
    .addArgument(new Argument('[scopes...]', 'what they are for').choices(SCOPES))
    .option('--name <name>', "who has the token; the node's log names it", parseName)
    .option('--prefix <prefix>', 'limit the token to keys that begin with this; may be repeated', addPrefix)
    .option('--quota <size>', 'let the token add no data once its prefixes hold this much', parseQuotaFlag)
    .addHelpText(
      'after',
      `
admin         everything: promote, forget, rejoin
replication   what nodes ask of each other, and reading
client-write  writing and reading
client-read   reading, also exports and snapshots
monitor       status and metrics, which hold no keys and no values

Examples:
  $ shiplog token new | install -m 640 -g shiplog /dev/stdin /etc/shiplog/tokens
  $ shiplog token new client-read >> /etc/shiplog/tokens
  $ shiplog token new client-write --name shop --prefix shop/ --prefix shared/
  $ shiplog token new client-write --name crawler --prefix crawler/ --quota 10GiB

A client's file holds one of these lines, or the token alone. A node takes up a change of its file by itself.`,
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

function parseQuotaFlag(text: string): number {
  const bytes = parseQuota(text);
  if (bytes === undefined) throw new InvalidArgumentError(`Expected ${QUOTA_EXPECTED}.`);
  return bytes;
}

function addPrefix(text: string, earlier: readonly string[] = []): readonly string[] {
  if (!isPrefix(parseText(text))) throw new InvalidArgumentError(`Expected ${PREFIX_EXPECTED}.`);
  return [...earlier, text];
}

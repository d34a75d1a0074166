import { Argument, type Command } from 'commander';
import { SCOPES, type Scope } from '../../protocol/access-token.ts';
import { formatToken, newToken } from '../../server/config/token-file.ts';
import type { CommandContext } from '../command-context.ts';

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

A client's file holds one of these lines, or the token alone. A node takes up a change of its file by itself.`,
    )
    .action((scopes: readonly Scope[]) => {
      const { terminal, environment } = context;
      for (const scope of scopes.length === 0 ? SCOPES : scopes) {
        terminal.write(`${formatToken(newToken(scope, environment.random))}\n`);
      }
    });
}

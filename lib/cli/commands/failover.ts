/** `shiplog failover pause` and `resume` turn automatic failover off and on again, in the whole cluster. */
import type { Command } from 'commander';
import type { FailoverPauseOutcome } from '../../protocol/failover-document.ts';
import { withNodeOptions } from '../arguments/common-options.ts';
import type { CommandContext } from '../command-context.ts';
import { clientOf } from '../connection/node-client.ts';

interface Subcommand {
  readonly name: 'pause' | 'resume';
  readonly summary: string;
  readonly description: string;
  /** Says what it means for the operator that a member has not stored the change. */
  readonly ifUnreached: string;
}

const SUBCOMMANDS: readonly Subcommand[] = [
  {
    name: 'pause',
    summary: 'stop replicas from taking over automatically',
    description:
      'Pauses automatic failover until you resume it. Each member stores the pause on its disk, so ' +
      'the pause survives restarts. Pause failover before you restore the arbiter from a backup.',
    ifUnreached: 'a member without the pause may still take over, so do not restore the arbiter yet',
  },
  {
    name: 'resume',
    summary: 'let replicas take over automatically again',
    description: 'Resumes automatic failover after a pause. Every member must be reachable.',
    ifUnreached: 'a member that still has the pause does not take over',
  },
];

export function addFailoverCommand(program: Command, context: CommandContext): void {
  const failover = program
    .command('failover')
    .summary('pause or resume automatic failover')
    .description(
      'Pauses or resumes automatic failover in a cluster that has an arbiter. `shiplog status` ' +
        'shows whether a failover is possible now. To change the primary manually, use `shiplog ' +
        'promote`.',
    );
  for (const subcommand of SUBCOMMANDS) addSubcommand(failover, context, subcommand);
}

function addSubcommand(failover: Command, context: CommandContext, subcommand: Subcommand): void {
  const { name, summary, description } = subcommand;
  withNodeOptions(failover.command(name))
    .summary(summary)
    .description(`${description} You can send the command to any member.`)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog failover ${name}
  $ shiplog failover ${name} --url http://10.0.0.2:4455 --json

Exit code 75: a member was unreachable. It is safe to run the command again.`,
    )
    .action(async ({ url, json }: { url?: string; json?: boolean }) => {
      const client = clientOf(context, url);
      const outcome = await (name === 'pause' ? client.pauseFailover() : client.resumeFailover());
      if (json === true) context.terminal.json(outcome);
      else showOutcome(context, subcommand, outcome);
      if (outcome.unreached.length > 0) context.exitWith('retryLater');
    });
}

function showOutcome(
  { terminal }: CommandContext,
  { name, ifUnreached }: Subcommand,
  { unreached }: FailoverPauseOutcome,
): void {
  if (unreached.length === 0) {
    terminal.success(`automatic failover is ${name === 'pause' ? 'paused' : 'resumed'} on all members`);
    return;
  }
  terminal.fail(`the ${name} has not reached ${unreached.join(', ')}: ${ifUnreached}`);
  terminal.note(
    'Run the command again when all members are back. If one is gone for good: shiplog forget NAME',
  );
}

import { hostname } from 'node:os';
import { type Command, Option } from 'commander';
import type { CommandContext } from '../command-context.ts';
import { addConfigFlags, configInput } from '../arguments/config-flags.ts';
import { exitCodeOf } from '../exit-codes.ts';
import { type ServeOptions, serveNode } from '../../daemon/serve-node.ts';

/** Adds `shiplog serve`. The `start` function starts a node and its HTTP listener. */
export function addServeCommand(
  program: Command,
  context: CommandContext,
  start: ServeOptions['start'],
): void {
  const serve = program
    .command('serve')
    .summary('run one node')
    .description(
      'Runs one node until it receives SIGTERM or SIGINT. Flags override SHIPLOG_* environment ' +
        'variables, and those variables override the configuration file. Write sizes like 64MiB, and ' +
        'durations like 500ms, 10s, 10m, 6h or 1d.',
    );
  addConfigFlags(serve)
    .addOption(new Option('--exit-with-parent', 'stop when standard input ends').hideHelp())
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog serve --data-dir /var/lib/shiplog/primary
  $ shiplog serve --data-dir /var/lib/shiplog/replica --port 4466 --follow http://127.0.0.1:4455
  $ shiplog serve --config /etc/shiplog/primary.json --log-level debug
  $ SHIPLOG_SEGMENT_BYTES=256MiB shiplog serve`,
    )
    .action(async (options: Record<string, unknown>) => {
      await serveNode(context, {
        input: configInput(options, context.variables),
        start,
        hostName: hostname(),
        pid: context.pid,
        exitCodeOf,
        ...(options['exitWithParent'] === true ? { parentPipe: context.stdin } : {}),
      });
    });
}

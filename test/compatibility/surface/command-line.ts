import { PassThrough } from 'node:stream';
import type { Command } from 'commander';
import type * as Program from '../../../lib/cli/program.ts';
import type * as Contexts from '../../cli/test-context.ts';
import type { Checkout } from './checkout.ts';

export interface CommandLine {
  readonly program: Command;
  readonly context: Contexts.TestContext;
}

/** Builds a checkout's command line in this process, because a process for each command would be too slow. */
export async function createCommandLine(checkout: Checkout, wanted?: string): Promise<CommandLine> {
  const { createProgram } = await checkout.import<typeof Program>('lib/cli/program.ts');
  const { createTestContext } = await checkout.import<typeof Contexts>('test/cli/test-context.ts');
  const context = createTestContext();
  const options: Program.ProgramOptions = {
    useClientFiles: () => {},
    start: () => Promise.reject(new Error('a node has to run as a process of its own')),
    cluster: { self: [checkout.launcher], defaultDataDirectory: 'data', workingDirectory: '.' },
    programDirectory: '.',
    results: new PassThrough().on('data', (chunk) => context.terminal.write(String(chunk))),
  };
  return { program: await createProgram(context, options, wanted), context };
}

/**
 * Arguments of `shiplog`: carried out, or refused with a message. Commands that would start or change
 * something end before that.
 */
import { Readable, Writable } from 'node:stream';

import { expect } from 'chai';
import { type Command, CommanderError } from 'commander';
import * as fc from 'fast-check';

import { ShiplogError } from '../../../lib/base/errors.ts';
import type { CommandContext } from '../../../lib/cli/command-context.ts';
import { createProgram } from '../../../lib/cli/program.ts';
import { Terminal } from '../../../lib/cli/terminal/terminal.ts';
import { TransportError } from '../../../lib/env/network/transport.ts';
import { createTestContext } from '../../cli/test-context.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import { type FuzzTarget, alwaysInTheEnd } from './fuzz-target.ts';

/** They ask nobody but a node, which does not answer, or a disk, which is empty. */
const CARRIED_OUT: ReadonlySet<string> = new Set([
  'get',
  'set',
  'del',
  'check',
  'new',
  'dump',
  'list',
  'show',
  'verify',
  'forget',
]);

class Understood extends Error {}

const VALUES = [
  '',
  '0',
  '-1',
  '1',
  '99999999999999999999',
  'NaN',
  '5s',
  '1GiB',
  'http://127.0.0.1:9',
  'http://',
  '127.0.0.1',
  ':::',
  '1.c04d-42',
  'all',
  'key',
  '/nowhere',
  '\ufffd',
  '__proto__',
  '--',
  '-',
  '-x',
  '--help',
  'x'.repeat(2_000),
];

/** Words of one command and its subcommand, then mostly what it takes. */
function linesOf(program: Command): fc.Arbitrary<readonly string[]> {
  const lines = commandsOf(program, []).map(({ words, flags }) => {
    const argument = fc.oneof(
      { arbitrary: fc.constantFrom(...flags, '--json'), weight: 2 },
      { arbitrary: fc.constantFrom(...VALUES), weight: 4 },
      { arbitrary: fc.string({ maxLength: 8 }), weight: 1 },
    );
    return fc.array(argument, { maxLength: 5 }).map((rest) => [...words, ...rest]);
  });
  return fc.oneof(...lines);
}

function commandsOf(
  command: Command,
  words: readonly string[],
): readonly { readonly words: readonly string[]; readonly flags: readonly string[] }[] {
  const children = command.commands.flatMap((each) => commandsOf(each, [...words, each.name()]));
  if (children.length > 0 && command.registeredArguments.length === 0) return children;
  return [{ words, flags: command.options.flatMap(({ long }) => long ?? []) }, ...children];
}

export const commandLine: FuzzTarget = {
  name: 'command-line',
  cases: 2_500,
  open: async () => {
    const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() }).setMaxListeners(0);
    const test = createTestContext();
    const { clock, random } = test.environment;
    const refuse = (url: string): Promise<never> =>
      Promise.reject(new TransportError(`${url} does not answer`, { mayHaveArrived: false }));
    const environment = {
      clock,
      random,
      disk: new MemoryDisk({ seed: 1 }),
      transport: { request: refuse, close: () => Promise.resolve() },
    };
    const context: CommandContext = {
      ...test,
      environment,
      stdin: Readable.from([]),
      terminal: new Terminal({ stdout: nowhere, stderr: nowhere, environment: {}, clock }),
    };
    const understood = (): never => {
      throw new Understood();
    };
    const program = await createProgram(context, {
      useClientFiles: () => {},
      start: understood,
      cluster: { self: ['/bin/false'], defaultDataDirectory: '/data', workingDirectory: '/' },
      programDirectory: '/nowhere',
      results: nowhere,
    });
    program.hook('preAction', (_program, command) => {
      if (!CARRIED_OUT.has(command.name())) understood();
    });
    return {
      property: alwaysInTheEnd(linesOf(program), async (line) => {
        try {
          await program.parseAsync(line, { from: 'user' });
        } catch (error) {
          const isRefusal = [CommanderError, ShiplogError, TransportError, Understood].some(
            (kind) => error instanceof kind,
          );
          expect(isRefusal, (error as Error).stack).to.equal(true);
        }
      }),
      close: () => test.environment.transport.close(),
    };
  },
};

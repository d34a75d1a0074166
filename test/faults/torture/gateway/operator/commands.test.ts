import { expect } from 'chai';
import type { Command } from 'commander';

import { Checkout, WORKING_TREE } from '../../../../compatibility/surface/checkout.ts';
import { createCommandLine } from '../../../../compatibility/surface/command-line.ts';
import { EXCUSED_COMMANDS, OPERATOR_COMMANDS } from './commands.ts';

describe("the operator's commands", () => {
  it('are all commands of shiplog, except those that are excused with a reason', async () => {
    const { program } = await createCommandLine(new Checkout(WORKING_TREE));
    const isExcused = (command: Command): boolean => Object.hasOwn(EXCUSED_COMMANDS, command.name());
    expect(program.commands.filter((command) => !isExcused(command)).flatMap(namesOf)).to.have.members([
      ...OPERATOR_COMMANDS,
    ]);
    expect(program.commands.map((command) => command.name())).to.include.members(
      Object.keys(EXCUSED_COMMANDS),
    );
  });
});

function namesOf(command: Command): string[] {
  if (command.commands.length === 0) return [command.name()];
  return command.commands.flatMap(namesOf).map((name) => `${command.name()} ${name}`);
}

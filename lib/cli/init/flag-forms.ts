/** Each subcommand of `shiplog init` also has a flag, on which scripts rely: `init --add HOST` is `init add HOST`. */
import { Option } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import type { Clock } from '../../env/time/clock.ts';
import { momentParser } from '../arguments/moment-argument.ts';
import type { InitCommand } from './init-command.ts';
import type { InitFlags } from './init-options.ts';
import type { Subcommand } from './init-subcommands.ts';

export interface FlagForm {
  readonly flag: Option;
  readonly subcommand: Subcommand;
}

/** Each of these flags has the name of its subcommand. */
export function subcommandFlags(clock: Clock): readonly Option[] {
  return [
    new Option('--remove'),
    new Option('--add'),
    new Option('--renew'),
    new Option('--restore [moment]').argParser(momentParser(clock)),
    new Option('--add-token <name>'),
    new Option('--change-token <name>'),
    new Option('--rotate-token <names...>'),
    new Option('--retire-tokens'),
    new Option('--revoke-token <names...>'),
  ];
}

/** Finds the flag that stands for a subcommand. Without machines or such a flag, `--package` stands for `upgrade`. */
export function findFlagForm(init: InitCommand, subcommands: readonly Subcommand[]): FlagForm | undefined {
  const named = (name: string) => subcommands.find((subcommand) => subcommand.name === name);
  for (const flag of init.givenOptions) {
    const subcommand = named(flag.name());
    if (subcommand !== undefined) return { flag, subcommand };
  }
  const flag = init.givenOptions.find(({ long }) => long === '--package');
  return flag === undefined || init.machines.length > 0 ? undefined : { flag, subcommand: named('upgrade')! };
}

/** @throws ShiplogError `bad-flag` for an option or argument that the subcommand would ignore. */
export function runFlagForm(init: InitCommand, { flag, subcommand }: FlagForm): Promise<void> {
  init.allowOnly(subcommand.options, flag);
  // Unlike its subcommand, `--retire-tokens` only warns of a token that is in use.
  const flags = { ...init.opts<InitFlags>(), force: true };
  if (subcommand.takesMachines === true) return subcommand.run(init.machines, flags);
  if (init.machines.length > 0) throw new ShiplogError('bad-flag', `${flag.long} takes no further argument`);
  const value = init.getOptionValue(flag.attributeName()) as string | string[] | true;
  return subcommand.run(value === true ? [] : [value].flat(), flags);
}

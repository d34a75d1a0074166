/**
 * Commander gives `shiplog init` all options that it knows, even those after a subcommand. So this class refuses the
 * options that the chosen task would ignore.
 */
import type { Option } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { GuardedCommand } from '../arguments/guarded-command.ts';
import type { Terminal } from '../terminal/terminal.ts';

export class InitCommand extends GuardedCommand {
  constructor(terminal: Terminal) {
    super('init', terminal);
    this.hook('preSubcommand', (_, subcommand) => {
      const foreign = this.#givenExcept(subcommand.options);
      if (foreign !== undefined) {
        subcommand.error(`error: init ${subcommand.name()} takes no ${foreign.long}`);
      }
    });
  }

  isGiven(option: Option): boolean {
    return this.getOptionValueSource(option.attributeName()) === 'cli';
  }

  /**
   * Checks a command line that has no subcommand.
   * @throws ShiplogError `bad-flag` if an option is given other than these and `--dir`.
   */
  allowOnly(options: readonly Option[], task: string): void {
    const foreign = this.#givenExcept(options);
    if (foreign !== undefined) throw new ShiplogError('bad-flag', `${task} takes no ${foreign.long}`);
  }

  #givenExcept(options: readonly Option[]): Option | undefined {
    const allowed = ['--dir', ...options.map(({ long }) => long)];
    return this.options.find((option) => this.isGiven(option) && !allowed.includes(option.long));
  }
}

/**
 * Commander gives `shiplog init` all options that it knows, even those after a subcommand. So this class refuses the
 * options that the chosen task would ignore.
 *
 * A machine may be called `add` or `restore`. Directly after `init`, such a word is always the subcommand. After an
 * option, it is a machine if an option is given that the subcommand lacks, as in `init --remove upgrade`.
 */
import type { Option, ParseOptionsResult } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { GuardedCommand } from '../arguments/guarded-command.ts';
import type { Terminal } from '../terminal/terminal.ts';

const RIGHTS_ADVICE = 'needs `init add-token` or `init change-token`';
const ADVICE_BY_OPTION: Readonly<Record<string, string>> = {
  cluster: 'names the cluster to restore: use `init restore`',
  scope: RIGHTS_ADVICE,
  prefix: RIGHTS_ADVICE,
  quota: RIGHTS_ADVICE,
};

export class InitCommand extends GuardedCommand {
  readonly #optionsWithMachines: readonly Option[];
  #withheldMachines: readonly string[] | undefined;

  /** @param optionsWithMachines the options that make sense beside a list of machines. */
  constructor(terminal: Terminal, optionsWithMachines: readonly Option[]) {
    super('init', terminal);
    this.#optionsWithMachines = optionsWithMachines;
    this.hook('preSubcommand', (_, subcommand) => {
      const [foreign] = this.#givenExcept(subcommand.options);
      if (foreign !== undefined) {
        subcommand.error(`error: init ${subcommand.name()} takes no ${foreign.long}`);
      }
    });
  }

  get machines(): readonly string[] {
    return this.#withheldMachines ?? this.args;
  }

  get givenOptions(): readonly Option[] {
    return this.options.filter((option) => this.getOptionValueSource(option.attributeName()) === 'cli');
  }

  /**
   * Checks a command line that has no subcommand.
   * @param task the flag that has chosen the task, unless that task is a new cluster.
   * @throws ShiplogError `bad-flag` if an option is given other than these and `--dir`.
   */
  allowOnly(options: readonly Option[], task?: Option): void {
    const foreign = this.#givenExcept(options).find((option) => option !== task);
    if (foreign === undefined) return;
    const advice = ADVICE_BY_OPTION[foreign.name()];
    if (advice !== undefined) throw new ShiplogError('bad-flag', `${foreign.long} ${advice}`);
    if (task === undefined) throw new ShiplogError('bad-flag', `a new cluster takes no ${foreign.long}`);
    throw new ShiplogError('bad-flag', `${task.long} cannot be used with ${foreign.long}`);
  }

  override parseOptions(args: string[]): ParseOptionsResult {
    const parsed = super.parseOptions(args);
    const beginsWithOption = this.parent?.args[1]?.startsWith('-') === true;
    if (!beginsWithOption) return parsed;
    const [word] = parsed.operands;
    const subcommand = this.commands.find((command) => command.name() === word);
    if (subcommand === undefined) return parsed;
    const foreign = this.#givenExcept(subcommand.options);
    const decisive = foreign.find((option) => this.#optionsWithMachines.includes(option));
    if (decisive === undefined) return parsed;
    this.terminal.warn(`"${word}" is taken as a machine, because \`init ${word}\` takes no ${decisive.long}`);
    // Commander would run the subcommand if it saw the word.
    this.#withheldMachines = parsed.operands;
    return { ...parsed, operands: [] };
  }

  #givenExcept(options: readonly Option[]): readonly Option[] {
    return this.givenOptions.filter(
      ({ long }) => long !== '--dir' && !options.some((own) => own.long === long),
    );
  }
}

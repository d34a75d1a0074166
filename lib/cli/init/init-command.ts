/**
 * The first argument of `shiplog init` is a subcommand or a machine, and a machine may be called `add` or `restore`.
 * Such a word is a machine if an option is given that the subcommand lacks, as in `init --remove upgrade`.
 */
import { Command, type Option, type ParseOptionsResult } from 'commander';
import type { Terminal } from '../terminal/terminal.ts';

export class InitCommand extends Command {
  readonly #terminal: Terminal;
  readonly #optionsWithMachines: readonly Option[];
  #withheldMachines: readonly string[] | undefined;

  /** @param optionsWithMachines the options that make sense beside a list of machines. */
  constructor(terminal: Terminal, optionsWithMachines: readonly Option[]) {
    super('init');
    this.#terminal = terminal;
    this.#optionsWithMachines = optionsWithMachines;
  }

  get machines(): readonly string[] {
    return this.#withheldMachines ?? this.args;
  }

  /** Commander gives this command all options that it knows, even those after a subcommand. */
  get givenOptions(): readonly Option[] {
    return this.options.filter((option) => this.getOptionValueSource(option.attributeName()) === 'cli');
  }

  override parseOptions(args: string[]): ParseOptionsResult {
    const parsed = super.parseOptions(args);
    const [word] = parsed.operands;
    const subcommand = this.commands.find((command) => command.name() === word);
    if (subcommand === undefined) return parsed;
    const foreign = this.givenOptions.filter(
      ({ long }) => !subcommand.options.some((own) => own.long === long),
    );
    if (foreign.length === 0) return parsed;
    const decisive = foreign.find((option) => this.#optionsWithMachines.includes(option));
    if (decisive === undefined) return subcommand.error(`error: init ${word} takes no ${foreign[0]!.long}`);
    this.#terminal.warn(
      `"${word}" is taken as a machine, because \`init ${word}\` takes no ${decisive.long}`,
    );
    // Commander would run the subcommand if it saw the word.
    this.#withheldMachines = parsed.operands;
    return { ...parsed, operands: [] };
  }
}

/**
 * Catches the slips that Commander would accept in silence. Every command of the program is of this class.
 *
 *   slip                                             reaction
 *   an option takes the next flag for its value      error
 *   a key or value is taken for a flag               error that names `--`
 *   -h or -V stands beside a key, as in `set KEY -h` error that names `--`
 *   an option with one value is given two            error
 *   -h or -V stands where the only key is due        warning that names `--`
 *   an empty option, or an empty optional argument   warning
 *   a star in a prefix or in the key of an option    warning
 *
 * The last three only warn, because the caller may mean them.
 */
import { Command, type ErrorOptions, type Option, type ParseOptionsResult } from 'commander';
import type { Terminal } from '../terminal/terminal.ts';
import { parseText } from './common-options.ts';

const VERSION_FLAGS = ['-V', '--version'];
const HELP_FLAGS = ['-h', '--help'];
const ERRORS_OF_DASHES = ['commander.unknownOption', 'commander.missingArgument'];
/** The gateway's systemd unit passes these flags, and a drop-in can only override them by repeating them. */
const GATEWAY_UNIT_FLAGS = ['--url-file', '--token-file', '--ca-file', '--password-file'];

export class GuardedCommand extends Command {
  protected readonly terminal: Terminal;
  #words: readonly string[] = [];

  constructor(name: string | undefined, terminal: Terminal) {
    super(name);
    this.terminal = terminal;
    this.hook('preAction', (_, running) => {
      if (running === this) this.#warnOfArguments();
    });
  }

  override createCommand(name?: string): Command {
    return new GuardedCommand(name, this.terminal);
  }

  override parseOptions(words: string[]): ParseOptionsResult {
    this.#words = beforeDoubleDash(words);
    const valuesByOption = this.#optionValues();
    const parsed = super.parseOptions(words);
    for (const [option, values] of valuesByOption) this.#checkValues(option, values);
    const isForSubcommand = this.commands.some((command) => command.name() === parsed.operands[0]);
    if (!isForSubcommand) this.#handleVersionAndHelp(parsed);
    return parsed;
  }

  override error(message: string, options?: ErrorOptions): never {
    const mayBeText =
      this.#takesText &&
      ERRORS_OF_DASHES.includes(options?.code ?? '') &&
      this.#words.some((word) => word.startsWith('-'));
    return super.error(mayBeText ? `${message}\n${this.#adviceOnDashes}` : message, options);
  }

  get #adviceOnDashes(): string {
    const names = this.registeredArguments.map((argument) => argument.name().toUpperCase()).join(' ');
    return `If an argument begins with a dash, write: shiplog ${this.name()} [FLAGS] -- ${names}`;
  }

  /** True if an argument is a key, a prefix or a value, which can look like any flag. */
  get #takesText(): boolean {
    return this.registeredArguments.some(({ parseArg }) => parseArg === parseText);
  }

  /** Returns the values of each option as they were typed, and refuses a value that is a flag. */
  #optionValues(): ReadonlyMap<Option, readonly string[]> {
    const valuesByOption = new Map<Option, readonly string[]>();
    const words = [...this.#words];
    for (let word = words.shift(); word !== undefined; word = words.shift()) {
      const flag = flagIn(word);
      const option = this.options.find((each) => !each.isBoolean() && !each.negate && each.long === flag);
      if (option === undefined) continue;
      if (option.optional && word === flag && words[0]?.startsWith('-') !== false) continue;
      const value = word === flag ? words.shift() : word.slice(`${flag}=`.length);
      if (value === undefined) break;
      if (word === flag && this.#isFlag(value)) {
        this.error(
          `error: ${flag} needs a value, but the flag ${flagIn(value)} follows it; ` +
            `if that is the value, write ${flag}=${flagIn(value)}`,
        );
      }
      valuesByOption.set(option, [...(valuesByOption.get(option) ?? []), value]);
    }
    return valuesByOption;
  }

  /** `init` also parses the options of its subcommands, so their flags count too. */
  #isFlag(word: string): boolean {
    const flags = [this, ...this.commands].flatMap(({ options }) => options.map(({ long }) => long));
    return [...flags, '--help', '--version'].includes(flagIn(word));
  }

  #checkValues(option: Option, values: readonly string[]): void {
    const kept: unknown = this.getOptionValue(option.attributeName());
    const isList = Array.isArray(kept) || (values.length > 1 && kept === values.join(','));
    const isOverride = this.name() === 'redis' && GATEWAY_UNIT_FLAGS.includes(option.long!);
    if (!isList && !isOverride && new Set(values).size > 1) {
      this.error(`error: ${option.long} is given more than once, but takes one value`);
    }
    if (values.includes('')) this.#warnOfEmpty(option.long!);
    // Only a token has a list of prefixes, and the commands for tokens have their own warning.
    if (option.flags.endsWith('<key>') || (option.flags.endsWith('<prefix>') && !isList)) {
      for (const value of values) this.#warnOfStar(value);
    }
  }

  #warnOfArguments(): void {
    for (const [index, argument] of this.registeredArguments.entries()) {
      const value = this.args[index];
      if (value === '' && !argument.required) this.#warnOfEmpty(`the argument [${argument.name()}]`);
      if (value !== undefined && argument.name() === 'prefix') this.#warnOfStar(value);
    }
  }

  #warnOfEmpty(subject: string): void {
    this.terminal.warn(`${subject} is empty: is a shell variable unset?`);
  }

  #warnOfStar(text: string): void {
    if (!text.includes('*')) return;
    this.terminal.warn(`the * in ${JSON.stringify(text)} is no wildcard: it stands only for a star in a key`);
  }

  /** Prints the version if asked. Refuses `-V` or `-h` in the place of a key or value, as in `set KEY -h`. */
  #handleVersionAndHelp({ operands, unknown }: ParseOptionsResult): void {
    const others = beforeDoubleDash(unknown);
    const question = others.find((word) => [...VERSION_FLAGS, ...HELP_FLAGS].includes(word));
    if (question === undefined) return;
    const missing = this.registeredArguments[operands.length + others.length - 1];
    if (this.#takesText && missing?.required === true && this.#words.length > 1) {
      const finding = `${question} is taken as a flag, not as the ${missing.name()}. ${this.#adviceOnDashes}`;
      if (operands.length + others.length > 1) this.error(`error: ${finding}`);
      this.terminal.warn(finding);
    }
    if (others.some((word) => VERSION_FLAGS.includes(word))) rootOf(this).parseOptions(['--version']);
  }
}

function beforeDoubleDash(words: readonly string[]): readonly string[] {
  return words.includes('--') ? words.slice(0, words.indexOf('--')) : words;
}

/** Returns `--ttl` for both `--ttl` and `--ttl=1h`. */
function flagIn(word: string): string {
  return word.split('=', 1)[0]!;
}

function rootOf(command: Command): Command {
  return command.parent === null ? command : rootOf(command.parent);
}

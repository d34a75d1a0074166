/**
 * Calls every command with the slips of a shell script. The commands come from the program itself, so a new
 * command or option is covered at once. Each test collects the command lines that pass in silence.
 */
import { PassThrough } from 'node:stream';
import { inspect } from 'node:util';
import { expect } from 'chai';
import { type Command, CommanderError, type Option } from 'commander';
import { type ProgramOptions, createProgram } from '../../lib/cli/program.ts';
import { startFakeNode, tableRoute } from '../client/admin/fake-node.ts';
import { type TestContext, createTestContext } from './test-context.ts';

/** Each argument and option accepts two of these values, unless it has a list of choices. */
const SAMPLES = [
  ...['a', 'b', '2', '3', '600', '660', '1h', '2h', '1.c04d-1', '1.c04d-2', '64MiB', '32MiB'],
  ...['a/=1MiB', 'b/=1MiB', '127.0.0.1', '::1', 'any', '10.0.0.0/8', 'file:///a', 'file:///b'],
  ...['bash', 'zsh', 'admin', 'client-read', '128MiB'],
];
/** The placeholders of options that limit a command: lifetimes, conditions, amounts and moments. */
const TYPED = /[<[](?:duration|ttl|position|moment|number|count|level|size|lines|seconds)[>\]]$/;

interface Outcome {
  /** The arguments and options that the action got, or undefined if it did not run. */
  readonly received: unknown;
  readonly isRefused: boolean;
  readonly stdout: string;
  readonly stderr: string;
}

function programOf(context: TestContext): Promise<Command> {
  const cluster = { self: ['shiplog'] as const, defaultDataDirectory: 'data', workingDirectory: '.' };
  const options: Partial<ProgramOptions> = { useClientFiles() {}, cluster, results: new PassThrough() };
  return createProgram(context, options as ProgramOptions);
}

describe('every command', () => {
  const context = createTestContext();
  let program: Command;
  let commands: readonly Command[];
  let received: unknown;

  before(async () => {
    program = await programOf(context);
    commands = runnableBelow(program);
    for (const command of commands) {
      command.action(() => void (received = [command.processedArgs, command.optsWithGlobals()]));
    }
  });

  function run(words: readonly string[]): Outcome {
    const { stdout, stderr } = context.said;
    let isRefused = false;
    received = undefined;
    try {
      program.parse(words, { from: 'user' });
    } catch (error) {
      if (!(error instanceof CommanderError)) throw error;
      isRefused = error.exitCode !== 0;
    }
    const said = {
      stdout: context.said.stdout.slice(stdout.length),
      stderr: context.said.stderr.slice(stderr.length),
    };
    return { received, isRefused, ...said };
  }

  /** Returns the lines that are neither refused nor warned of. */
  function silentAmong(lines: readonly (readonly string[])[], warning?: RegExp): readonly string[] {
    expect(lines).not.to.have.length(0);
    return lines
      .filter((words) => {
        const { isRefused, stderr } = run(words);
        return !isRefused && warning?.test(stderr) !== true;
      })
      .map((words) => words.map((word) => word || "''").join(' '));
  }

  function forEachOption(
    linesOf: (option: Option, command: Command) => readonly (readonly string[])[],
  ): readonly (readonly string[])[] {
    return commands.flatMap((command) =>
      command.options
        .filter(({ required }) => required)
        .flatMap((option) => linesOf(option, command).map((words) => [...validLine(command), ...words])),
    );
  }

  it('runs without a warning if its command line is valid', () => {
    const lines = forEachOption((option) => [[option.long!, samplesFor(option)[0]!]]);
    const troubled = [...commands.map(validLine), ...lines].filter((words) => {
      const outcome = run(words);
      return outcome.received === undefined || /once|empty|wildcard/.test(outcome.stderr);
    });
    expect(troubled).to.deep.equal([]);
  });

  it('refuses an option that would take the next flag for its value', () => {
    const lines = forEachOption((option, { options }) => {
      const next = options.find((other) => other.isBoolean()) ?? option;
      return [[option.long!, next.long!]];
    });
    expect(silentAmong(lines)).to.deep.equal([]);
    expect(run(['keys', '--from=--json']).received).to.deep.equal([[undefined], { from: '--json' }]);
  });

  it('refuses an empty option or optional argument, or warns of it', () => {
    const withArgument = commands.filter(({ registeredArguments: [first] }) => first?.required === false);
    const lines = [
      ...forEachOption((option) => [[option.long!, '']]),
      ...withArgument.map((command) => [...validLine(command), '']),
    ];
    expect(silentAmong(lines, /is empty/)).to.deep.equal([]);
  });

  it('keeps both values of a repeated option, or refuses the second', () => {
    const lines = forEachOption((option, command) => {
      const [first, second] = samplesFor(option).map((value) => [option.long!, value]);
      if (second === undefined) return [];
      const receivedWith = (words: readonly string[]): string =>
        inspect(run([...validLine(command), ...words]).received, { depth: null });
      return receivedWith([...first!, ...second]) === receivedWith(second) ? [[...first!, ...second]] : [];
    });
    // A systemd drop-in overrides the flags of the gateway's unit.
    expect(silentAmong(lines)).to.have.members(
      ['url', 'token', 'ca', 'password'].map((name) => `redis --${name}-file a --${name}-file b`),
    );
    expect(run(['status', '--watch', '2', '--watch', '3']).stderr).to.include('more than once');
    for (const words of ['status --watch --watch', 'export --prefix a --prefix=a']) {
      expect(run(words.split(' ')), words).to.include({ isRefused: false, stderr: '' });
    }
    expect(run(['serve', '--evict', 'a/=1MiB', '--evict', 'b/=1MiB']).stderr).to.equal('');
  });

  it('refuses a word where an option needs a number, a duration or a position', () => {
    // Nodes and gateways check their settings when they start, and have their own tests for that.
    const lines = forEachOption((option, command) =>
      TYPED.test(option.flags) && !['serve', 'check', 'redis'].includes(command.name())
        ? [[option.long!, 'soon']]
        : [],
    );
    expect(silentAmong(lines)).to.deep.equal([]);
  });

  it('refuses an argument too many, and a value for a switch', () => {
    // `undo` refuses arguments in its action, which a test below runs.
    const bounded = commands.filter(
      (command) => command.name() !== 'undo' && !command.registeredArguments.some(({ variadic }) => variadic),
    );
    const lines = [
      ...bounded.map((command) => [
        ...pathOf(command),
        ...command.registeredArguments.map((argument) => samplesFor(argument)[0]!),
        ...mandatoryOptions(command),
        'ttl=1h',
      ]),
      ...commands.flatMap((command) =>
        command.options
          .filter((option) => option.isBoolean())
          .map(({ long }) => [...validLine(command), `${long}=false`]),
      ),
    ];
    expect(silentAmong(lines)).to.deep.equal([]);
  });

  it('refuses a URL where it needs a directory, and names what a restore may have meant', () => {
    const url = 'http://127.0.0.1:4455';
    const lines = [
      // A node checks its settings when it starts, and has its own tests for that.
      ...forEachOption(({ flags, long }, command) =>
        /<dir(?:ectory)?>/.test(flags) && !['serve', 'check'].includes(command.name()) ? [[long!, url]] : [],
      ),
      ...commands.flatMap((command) =>
        command.registeredArguments.flatMap((argument, index) =>
          /^(?:dir|data-dir|source)$/.test(argument.name()) && command.name() !== 'import'
            ? [validLine(command).with(pathOf(command).length + index, url)]
            : [],
        ),
      ),
    ];
    expect(silentAmong(lines)).to.deep.equal([]);
    expect(run(['snapshot', 'restore', 'backup', url]).stderr).to.match(/shiplog import .*shiplog undo/);
    expect(run(['restore', '--from', 'archive', url]).stderr).to.include('shiplog undo');
    expect(run(['snapshot', 'restore', 'backup', './http://a']).isRefused).to.equal(false);
  });

  it('says that a star in a prefix is no wildcard', () => {
    const withPrefix = commands.filter(({ registeredArguments: [first] }) => first?.name() === 'prefix');
    const lines = [
      ...withPrefix.map((command) => [...validLine(command), 'user/*']),
      // The commands for tokens warn in their actions, which have their own tests.
      ...forEachOption(({ flags, long }, command) =>
        /<(?:prefix|key)>/.test(flags) && !/init|token/.test(pathOf(command)[0]!) ? [[long!, 'user/*']] : [],
      ),
    ];
    expect(silentAmong(lines, /no wildcard/)).to.deep.equal([]);
    expect(run(['keys', 'user/*']).isRefused).to.equal(false);
  });

  it('names -- if it takes a key or value for a flag, and accepts the text after --', () => {
    const unexplained: string[] = [];
    for (const command of commands) {
      const names = command.registeredArguments.map((argument) => argument.name());
      for (const name of names.filter((each) => ['key', 'value'].includes(each))) {
        for (const text of [
          '-Verbose',
          '-V',
          '--version',
          '-h',
          '--help',
          '-Xmx2g',
          '--- a',
          '--ca-file=a',
        ]) {
          const start = [...pathOf(command), '--token-file', 'a', ...mandatoryOptions(command)];
          const values = names.map((each) => (each === name ? text : 'a'));
          const { isRefused, stderr } = run([...start, ...values]);
          const isQuestion = names.length === 1 && ['-V', '--version', '-h', '--help'].includes(text);
          if (isRefused === isQuestion || !stderr.includes(' -- ')) {
            unexplained.push([command.name(), ...values].join(' '));
          }
          expect(run([...start, '--', ...values]).received).to.deep.include(values);
        }
      }
    }
    expect(unexplained).to.deep.equal([]);
  });

  it("takes an option's value as it is, even if it begins like -V", () => {
    expect(run(['export', '--prefix', '-Verbose']).received).to.deep.equal([['-'], { prefix: '-Verbose' }]);
  });

  it('prints the version or its help if that is all that is asked', () => {
    for (const path of [[], ['snapshot'], ...commands.map(pathOf)]) {
      expect(run([...path, '-V']), path.join(' ')).to.include({ isRefused: false, stdout: '0.0.0\n' });
    }
    for (const words of ['set -h', 'set a b --help', 'help set']) {
      expect(run(words.split(' ')).stdout, words).to.include('Usage: shiplog set');
    }
  });

  it('prints its help or the version after other flags, even if a key is still missing', () => {
    const help = run(['get', '--url', 'node:4455', '--help']);
    expect(help).to.include({ isRefused: false, received: undefined });
    expect(help.stdout).to.include('Usage: shiplog get');
    expect(run(['set', '--url', 'node:4455', '-V'])).to.include({
      isRefused: false,
      received: undefined,
      stdout: '0.0.0\n',
    });
  });
});

describe('a command that changes keys', () => {
  const LINES = [
    'keys user/ --from user/1 --before user/2 --min 1.c04d-1 --delete --yes --json',
    'undo --prefix user/ --from-key user/1 --before-key user/2 --to 1.c04d-1 --until 1.c04d-2 --yes --dry-run',
    'set user/1 a --ttl 1h --ack 1 --json',
    'touch user/1 --ttl 1h --json',
    'incr user/1 --by 2 --max 9 --window 1h --json',
  ];

  it('sends nothing if a variable for a selection, a lifetime or a condition is unset', async () => {
    const node = await startFakeNode(tableRoute());
    const context = createTestContext({ SHIPLOG_URL: node.url });
    const program = await programOf(context);
    const reaching: string[] = [];
    const slips = LINES.flatMap(slipsOf).filter((words) => !isOpenEnded(words));
    for (const words of [...slips, 'undo user/ --all --to 1.c04d-1 --yes'.split(' ')]) {
      const countBefore = node.requests.length;
      await program.parseAsync(words, { from: 'user' }).catch(() => {});
      if (node.requests.length > countBefore) reaching.push(words.map((word) => word || "''").join(' '));
    }
    await context.environment.transport.close();
    await node.close();
    expect(reaching).to.deep.equal([]);
  });

  it('warns of an empty prefix or bound of a deletion, and keeps to the others', async () => {
    const lines = slipsOf('keys user/ --from user/1 --before user/2 --delete --yes').filter(isOpenEnded);
    expect(lines).to.have.length(3);
    for (const words of lines) {
      const node = await startFakeNode(tableRoute());
      const context = createTestContext({ SHIPLOG_URL: node.url });
      const program = await programOf(context);
      await program.parseAsync(words, { from: 'user' }).catch(() => {});
      await context.environment.transport.close();
      await node.close();
      const deletion = node.requests.find((request) => request.startsWith('DELETE /keys?'));
      const sent = [...new URLSearchParams(deletion?.split('?')[1]).values()];
      expect(sent).to.include.members(words.filter((word) => word.startsWith('user/')));
      expect(context.said.stderr).to.include('is empty');
    }
  });

  /** Returns true if the prefix or a bound of `keys` is empty, as in the first step of a deletion in parts. */
  function isOpenEnded(words: readonly string[]): boolean {
    return words[0] === 'keys' && ['keys', '--from', '--before'].includes(words[words.indexOf('') - 1] ?? '');
  }

  /** An unset variable leaves an empty word if it is quoted. Otherwise its option stands before the next flag. */
  function slipsOf(line: string): readonly (readonly string[])[] {
    const words = line.split(' ');
    return words.flatMap((word, index) => {
      if (index === 0 || word.startsWith('--')) return [];
      const option = words[index - 1]!;
      if (!option.startsWith('--')) return word === 'user/' ? [words.with(index, '')] : [];
      return [words.with(index, ''), words.toSpliced(index - 1, 2).toSpliced(-1, 0, option)];
    });
  }
});

/** `init` has both subcommands and an action. Other commands with subcommands only group them. */
function runnableBelow({ commands }: Command): readonly Command[] {
  return commands.flatMap((command) => [
    ...(command.commands.length === 0 || command.options.length > 0 ? [command] : []),
    ...runnableBelow(command),
  ]);
}

function pathOf(command: Command): readonly string[] {
  return command.parent === null ? [] : [...pathOf(command.parent), command.name()];
}

function validLine(command: Command): readonly string[] {
  const required = command.registeredArguments.filter((argument) => argument.required);
  return [
    ...pathOf(command),
    ...required.map((argument) => samplesFor(argument)[0]!),
    ...mandatoryOptions(command),
  ];
}

function mandatoryOptions({ options }: Command): readonly string[] {
  return options.filter(({ mandatory }) => mandatory).flatMap((each) => [each.long!, samplesFor(each)[0]!]);
}

/** Returns up to two values that an option or argument accepts. */
function samplesFor({ argChoices, parseArg }: Pick<Option, 'argChoices' | 'parseArg'>): readonly string[] {
  const isAccepted = (text: string): boolean => {
    try {
      parseArg?.(text, []);
      return true;
    } catch {
      return false;
    }
  };
  return (argChoices ?? SAMPLES).filter(isAccepted).slice(0, 2);
}

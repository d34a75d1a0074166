/**
 * The entry point of the `shiplog` command. This file owns the process's arguments, streams, signals and exit
 * code; commands reach them through `CommandContext`.
 */
import { fstatSync, writeFileSync } from 'node:fs';
import { flushCompileCache } from 'node:module';
import { homedir } from 'node:os';
import { isAbsolute, join, resolve } from 'node:path';
import { Readable } from 'node:stream';
import { isatty } from 'node:tty';
import { CommanderError } from 'commander';
import packageJson from '../../package.json' with { type: 'json' };
import { ShiplogError, isShiplogError, messageOf } from '../base/errors.ts';
import { COMMANDS, IS_CHECKOUT } from '../base/installation.ts';
import { createRealEnvironment } from '../env/real-environment.ts';
import { shrinkThreadHeaps } from '../env/thread-heaps.ts';
import { TransportError } from '../env/network/transport.ts';
import { ClientTls } from './connection/client-tls.ts';
import { ClientToken } from './connection/client-token.ts';
import { resolveNamedNodes } from './connection/named-nodes.ts';
import type { CommandContext } from './command-context.ts';
import { EXIT_CODES, type ExitReason, exitCodeOf } from './exit-codes.ts';
import { takeNodeSignals } from '../daemon/process/node-signals.ts';
import { createProgram } from './program.ts';
import { takeStopSignals } from '../daemon/process/stop-signals.ts';
import { openStandardOutput } from './terminal/standard-output.ts';
import { Terminal } from './terminal/terminal.ts';

const PROJECT_DIRECTORY = resolve(import.meta.dirname, '../..');

const clientToken = new ClientToken(process.env);
const clientTls = new ClientTls(process.env);
let isNodeNamed = true;
const stdout = openStandardOutput();
const context = createContext();
// This timer does nothing but keep the process alive while a command runs. The timers of `Clock` don't do
// that, because they are `unref`ed. Without this one, Node.js could exit while a command sleeps.
const keepOpen = setInterval(() => {}, 60_000);
nameProcess();
void run();

/** Sets the name that `top` and the kernel's messages show. `process.title` would also erase the arguments. */
function nameProcess(): void {
  try {
    writeFileSync('/proc/self/comm', 'shiplog');
  } catch {
    // Without a writable /proc, as on macOS, the process keeps the name that Node.js gave it.
  }
}

async function run(): Promise<void> {
  try {
    if (process.argv.length === 2 && context.terminal.isInteractive) {
      return await (await import('./commands/overview.ts')).showOverview(context);
    }
    const program = await createProgram(
      context,
      {
        useClientFiles: ({ tokenFile, caFile }) => {
          clientToken.useFile(tokenFile);
          clientTls.useCaFile(caFile);
        },
        start: async (input) => {
          // Import the server only when a node is started. The server is half of the program's code, and
          // loading it would dominate the start-up time of other commands.
          const { startServedNode } = await import('../daemon/start-served-node.ts');
          // Node.js would save the compiled code only at a clean exit, too late for the start after a crash.
          flushCompileCache();
          // Make new files private to this user, because other users must not read the data. SQLite creates
          // its files with the process's umask.
          process.umask(0o077);
          shrinkThreadHeaps();
          return startServedNode(input);
        },
        cluster: {
          self: [process.execPath, ...process.execArgv, import.meta.filename],
          // A git checkout keeps cluster data in its own `data` directory. An installed package uses the
          // user's data directory, because an upgrade deletes the package's directory.
          defaultDataDirectory: IS_CHECKOUT ? resolve(PROJECT_DIRECTORY, 'data') : userDataDirectory(),
          workingDirectory: process.cwd(),
        },
        programDirectory: PROJECT_DIRECTORY,
        results: stdout,
      },
      process.argv[2],
    );
    program.hook('preAction', (_program, command) => resolveNamedNodes(context, command));
    await program.parseAsync(process.argv);
  } catch (error) {
    report(error);
  } finally {
    await context.environment.transport.close();
    clearInterval(keepOpen);
    endSoon();
  }
}

function createContext(): CommandContext {
  const environment = createRealEnvironment({ tls: () => clientTls.read() });
  const terminal = new Terminal({
    stdout,
    stderr: process.stderr,
    environment: process.env,
    clock: environment.clock,
  });
  stdout.on('error', (error: NodeJS.ErrnoException) => {
    // A reader that closes the pipe early, as in `shiplog status | head -1`, is not an error.
    if (error.code === 'EPIPE') return;
    terminal.fail(`can't write to standard output: ${messageOf(error)}`);
    process.exitCode = exitCodeOf(error);
  });
  // Ignore errors on stderr, because there is nowhere to report them. Also, a node must keep running if its
  // stderr goes to a file on a full disk.
  process.stderr.on('error', () => {});
  return {
    terminal,
    environment,
    accessToken: () => clientToken.read(),
    tls: () => clientTls.read(),
    useTls: (credentials) => clientTls.use(credentials),
    givenCredentials: () => ({ hasToken: clientToken.isGiven, hasCa: clientTls.hasCa }),
    stdin: standardInput(),
    stderr: process.stderr,
    variables: process.env,
    onDefaultUrl: () => {
      isNodeNamed = false;
    },
    version: packageJson.version,
    pid: process.pid,
    exitWith: (reason) => {
      process.exitCode = codeOf(reason);
    },
    exitNow: (reason) => endNow(codeOf(reason)),
    takeSignals: (others) => takeStopSignals(process, environment.clock, others),
    takeNodeSignals: (onReload) =>
      takeNodeSignals(process, { clock: environment.clock, onReload, isTerminal: isatty }),
  };
}

/**
 * Forces the process to exit once its output is flushed. Some work can't be cancelled, such as a DNS lookup
 * or the copying of a SQLite table. That work would otherwise keep the process alive.
 */
function endSoon(): void {
  const timer = setTimeout(() => {
    if (stdout.writableLength + process.stderr.writableLength > 0) endSoon();
    else endNow(Number(process.exitCode ?? 0));
  }, 100);
  timer.unref();
}

/**
 * Exits at once, by replacing this process with a shell that exits with `code`.
 *
 * `process.exit()` is not enough: it waits for libuv's threads, which a hanging disk can block forever.
 * `execve` does not wait. The shell keeps this process's pid, so a service manager still gets the exit code.
 *
 * It is safe to rely on `/bin/sh`, because the `shiplog` launcher is itself a shell script.
 */
function endNow(code: number): never {
  // Put stdout and stderr back into blocking mode, as Node.js does on a normal exit. Other processes may
  // share these pipes, and expect writes to block.
  for (const stream of [process.stdout, process.stderr]) {
    (stream as { _handle?: { setBlocking?: (isBlocking: boolean) => void } })._handle?.setBlocking?.(true);
  }
  return process.execve!('/bin/sh', ['sh', '-c', `exit ${code}`], {});
}

/**
 * Returns standard input. If standard input is a directory, returns a stream that fails when read. Without
 * this check, Node.js would treat the directory as empty input, and `shiplog set key - < directory` would
 * store an empty value.
 */
function standardInput(): Readable {
  if (!fstatSync(0).isDirectory()) return process.stdin;
  return new Readable({
    read() {
      this.destroy(
        new ShiplogError('bad-request', 'standard input is a directory, expected a file or a pipe'),
      );
    },
  });
}

function codeOf(reason: ExitReason | number): number {
  return typeof reason === 'number' ? reason : EXIT_CODES[reason].code;
}

function report(error: unknown): void {
  if (error instanceof CommanderError) {
    // Commander has already printed its message. Its exit code is 0 for help, and non-zero for a usage error.
    process.exitCode = error.exitCode === 0 ? EXIT_CODES.ok.code : EXIT_CODES.usage.code;
    return;
  }
  context.terminal.fail(messageOf(error));
  // After a connection error, ask whether a node is running at the URL. That hint would be misleading for a
  // TLS error, whose own message already explains the failure.
  if (error instanceof TransportError && !error.involvesTls) {
    context.terminal.note(
      'Is a node running there? ' +
        (isNodeNamed
          ? 'The URL of one with a certificate begins with https://.'
          : `\`${COMMANDS.startCluster}\` starts a local cluster; --url or SHIPLOG_URL names another node.`),
    );
  }
  if (isShiplogError(error, 'token-required')) {
    context.terminal.note('--token-file or SHIPLOG_TOKEN_FILE names the file with an access token.');
  }
  if (isShiplogError(error, 'certificate-required')) {
    context.terminal.note(
      'SHIPLOG_CERT_FILE and SHIPLOG_KEY_FILE name the certificate to show, and its key.',
    );
  }
  process.exitCode = exitCodeOf(error);
}

/** Returns Shiplog's directory in the user's `$XDG_DATA_HOME`, which defaults to `~/.local/share`. */
function userDataDirectory(): string {
  const configured = process.env['XDG_DATA_HOME'] ?? '';
  // The XDG Base Directory Specification says to ignore a relative path.
  return join(isAbsolute(configured) ? configured : join(homedir(), '.local/share'), 'shiplog');
}

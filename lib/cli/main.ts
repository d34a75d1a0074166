/**
 * The command line, from end to end. Only here (and where context says so) the process is touched:
 * its arguments, streams, signals and exit code.
 */
import { fstatSync } from 'node:fs';
import { resolve } from 'node:path';
import { Readable } from 'node:stream';
import { isatty } from 'node:tty';
import { CommanderError } from 'commander';
import packageJson from '../../package.json' with { type: 'json' };
import { ShiplogError, isShiplogError, messageOf } from '../base/errors.ts';
import { COMMANDS, IS_CHECKOUT } from '../base/installation.ts';
import { createRealEnvironment } from '../env/real-environment.ts';
import { TransportError } from '../env/network/transport.ts';
import { ClientTls } from './connection/client-tls.ts';
import { ClientToken } from './connection/client-token.ts';
import type { CommandContext } from './command-context.ts';
import { EXIT_CODES, type ExitReason, exitCodeOf } from './exit-codes.ts';
import { userDataDirectory } from './local-cluster/local-data.ts';
import { takeNodeSignals } from '../server/process/node-signals.ts';
import { createProgram } from './program.ts';
import { takeStopSignals } from '../server/process/stop-signals.ts';
import { Terminal } from './terminal/terminal.ts';

const PROJECT_DIRECTORY = resolve(import.meta.dirname, '../..');

const clientToken = new ClientToken(process.env);
const clientTls = new ClientTls(process.env);
let isNodeNamed = true;
const context = createContext();
// Timers of the clock don't hold the process open, and a command may have nothing else under way.
const keepOpen = setInterval(() => {}, 60_000);
void run();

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
          // Half of the program, and most of its start-up time, which the other commands do without.
          const { startServedNode } = await import('../server/start-served-node.ts');
          // SQLite makes its files with the process's mask: data is for nobody else.
          process.umask(0o077);
          return startServedNode(input);
        },
        cluster: {
          self: [process.execPath, ...process.execArgv, import.meta.filename],
          // An upgrade of an installed package deletes its directory.
          defaultDataDirectory: IS_CHECKOUT
            ? resolve(PROJECT_DIRECTORY, 'data')
            : userDataDirectory(process.env),
          workingDirectory: process.cwd(),
        },
        results: process.stdout,
      },
      process.argv[2],
    );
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
    stdout: process.stdout,
    stderr: process.stderr,
    environment: process.env,
    clock: environment.clock,
  });
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    // `shiplog status | head -1`: whoever read the results has seen enough.
    if (error.code === 'EPIPE') return;
    terminal.fail(`can't write to standard output: ${messageOf(error)}`);
    process.exitCode = exitCodeOf(error);
  });
  // There is no other place to complain, and a node must not end because its log's disk is full.
  process.stderr.on('error', () => {});
  return {
    terminal,
    environment,
    accessToken: () => clientToken.read(),
    tls: () => clientTls.read(),
    useTls: (credentials) => clientTls.use(credentials),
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
    takeSignals: () => takeStopSignals(process, environment.clock),
    takeNodeSignals: (onReload) =>
      takeNodeSignals(process, { clock: environment.clock, onReload, isTerminal: isatty }),
  };
}

/**
 * Ends a process that has nothing left to do but wait for a name server that does not answer, or for SQLite
 * to copy a table: neither can be called off.
 */
function endSoon(): void {
  const timer = setTimeout(() => {
    if (process.stdout.writableLength + process.stderr.writableLength > 0) endSoon();
    else endNow(Number(process.exitCode ?? 0));
  }, 100);
  timer.unref();
}

/**
 * Not `process.exit()`: that waits for calls of the system which are under way in libuv's threads, for ever
 * where a disk hangs. A process that becomes another program waits for none of its threads, and keeps its
 * pid, for which a service manager looks. The shell is there: it has started this one.
 */
function endNow(code: number): never {
  // As at any end of Node's: whoever writes to the same pipes next expects them as they were.
  for (const stream of [process.stdout, process.stderr]) {
    (stream as { _handle?: { setBlocking?: (isBlocking: boolean) => void } })._handle?.setBlocking?.(true);
  }
  return process.execve!('/bin/sh', ['sh', '-c', `exit ${code}`], {});
}

/** To Node a directory is an empty input: `shiplog set key - < directory` would write an empty value. */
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
    // Commander has said what there was to say; its own exit code tells help from mistakes.
    process.exitCode = error.exitCode === 0 ? EXIT_CODES.ok.code : EXIT_CODES.usage.code;
    return;
  }
  context.terminal.fail(messageOf(error));
  // Over HTTPS the message says what is wrong with the connection.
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

/**
 * Runs the life cycle of `shiplog serve`: loads the configuration, starts the node, reports readiness and
 * reloads changed files. The same shutdown code runs when a stop signal arrives, when the parent process
 * exits, and when the node fails.
 */
import type { Readable, Writable } from 'node:stream';
import type { AccessToken } from '../protocol/access-token.ts';
import { unlessAborted } from '../base/async/unless-aborted.ts';
import { counted } from '../base/counted.ts';
import { messageOf } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { type ConfigInput, IGNORED_VARIABLES_MESSAGE, loadConfig } from '../config/load.ts';
import type { Config } from '../config/schema.ts';
import { describeScopes, readTokens } from '../config/token-file.ts';
import { createTokenReloader } from '../config/token-reloader.ts';
import { namesOf, readTls } from '../config/tls-files.ts';
import { TlsReloader } from '../config/tls-reloader.ts';
import { type ConfigChange, ConfigReloader } from '../config/config-reloader.ts';
import type { Environment } from '../env/environment.ts';
import type { TlsCredentials } from '../env/network/tls-credentials.ts';
import { isJournal } from '../env/observe/journal.ts';
import type { Logger } from '../env/observe/logger.ts';
import { type NodeLogger, createLogger } from '../env/observe/winston-logger.ts';
import { deadlineAfter } from '../env/time/clock.ts';
import type { NodeSignals } from './process/node-signals.ts';
import { ReloadResult } from './process/reload-result.ts';
import type { ServeInput, ServedNode } from './served-node.ts';
import { SystemdNotify } from './process/systemd-notify.ts';

/** The parts of the process that `serveNode` needs. */
export interface ServeContext {
  readonly environment: Environment;
  readonly version: string;
  /** The environment variables of the process. */
  readonly variables: Readonly<Record<string, string | undefined>>;
  /** The node writes its log to this stream. */
  readonly stderr: Writable;
  readonly terminal: { write(text: string): void; fail(message: string): void };
  /** Sets the certificates for new outgoing connections. */
  readonly useTls: (credentials: TlsCredentials) => void;
  /** Installs the signal handlers of a node. SIGHUP calls `onReload`. */
  readonly takeNodeSignals: (onReload: () => void) => NodeSignals;
  /** Sets the exit code with which the process ends when it has no work left. */
  readonly exitWith: (code: number) => void;
  /** Ends the process at once. */
  readonly exitNow: (reason: 'ok' | 'failed' | number) => never;
}

export interface ServeOptions {
  readonly input: ConfigInput;
  /** Starts the node, and resolves once it has recovered and its port is open. */
  readonly start: (input: ServeInput) => Promise<ServedNode>;
  readonly hostName: string;
  readonly pid: number;
  /** Returns the exit code for an error that stops the node. */
  readonly exitCodeOf: (error: unknown, state: { readonly hasNodeStarted: boolean }) => number;
  /** A pipe from the parent process. If it is given, the node stops when the pipe closes. */
  readonly parentPipe?: Readable;
}

export async function serveNode(context: ServeContext, options: ServeOptions): Promise<void> {
  const { environment, terminal } = context;
  const { config, ignoredVariables, tokens, tls } = await readSettings(environment, options.input);
  context.useTls(tls);
  const name = config.name ?? `${options.hostName}-${config.port}`;
  const nodeLogger = createNodeLogger(context, config, name);
  const { logger } = nodeLogger;
  if (ignoredVariables.length > 0) {
    logger.info(IGNORED_VARIABLES_MESSAGE, { variables: ignoredVariables.join(', ') });
  }
  const systemd = new SystemdNotify({
    clock: environment.clock,
    variables: context.variables,
    pid: options.pid,
    onFailure: (message) => logger.warn(message),
  });
  const reloadResult = new ReloadResult({
    disk: environment.disk,
    variables: context.variables,
    files: [options.input.file, config.tokenFile, ...namesOf(config)],
    check: () => readSettings(environment, options.input),
    onFailure: (message) => logger.error(message),
  });
  let node: ServedNode | undefined;
  let reloaders: readonly Reloader[] = [];
  const signals = context.takeNodeSignals(() => {
    logger.info('reading configuration, access tokens and certificates again', { because: 'SIGHUP' });
    void reloadResult.reportAfter(Promise.all(reloaders.map((reloader) => reloader.reload())));
  });
  const stopRequest = waitForStopRequest(context, signals, options.parentPipe);
  let isStoppedAtStart = false;
  /** The exit code of the first failure. A later failure during the shutdown does not replace it. */
  let failedWith: number | undefined;

  try {
    const starting = options.start({
      config,
      tokens,
      tls,
      name,
      version: context.version,
      environment,
      logger,
      variables: context.variables,
      // The wait has no limit, and `systemctl start` must return so that the operator can start the other
      // nodes. A node without data has no disk to check for the watchdog.
      onWaitForCluster: () =>
        void systemd.ready(
          () => 'waits for its cluster',
          () => Promise.resolve(),
        ),
      onMigration: () => systemd.migrating(),
    });
    const started = await Promise.race([starting, stopRequest]);
    if (typeof started === 'string') {
      logger.info('stopped while starting', { because: started });
      isStoppedAtStart = true;
    } else {
      node = started;
      reloaders = [
        ...startConfigReloader(options.input, config, context, nodeLogger, node),
        ...startTokenReloader(config, tokens, context, logger, node),
        startTlsReloader(config, tls, context, logger, node),
      ];
      // Don't await systemd, here or during the shutdown: the node must be able to stop even if systemd
      // hangs.
      void systemd.ready(
        () => `${started.role} at ${started.url}`,
        () => started.proveAlive(),
      );
      terminal.write(`${name} listens at ${node.url}\n`);

      const end = await Promise.race([stopRequest, signals.killed, node.failed]);
      if (typeof end !== 'string') throw end;
      logger.info('stopping', { because: end });
      // A primary resigns only at SIGTERM. Ctrl-C and the end of the parent process stop all nodes of a local
      // cluster at once, so no replica would be left to take over.
      if (end === 'SIGTERM') {
        const signalledMs = environment.clock.monotonicMs();
        const failure = await Promise.race([untilSuccessor(node, systemd), signals.killed, node.failed]);
        if (failure !== undefined) throw failure;
        await resign(context, node, systemd, environment.clock.monotonicMs() - signalledMs);
      }
    }
  } catch (error) {
    for (const line of messageOf(error).split('\n')) logger.error(line);
    failedWith = options.exitCodeOf(error, { hasNodeStarted: node !== undefined });
    context.exitWith(failedWith);
  }
  if (isStoppedAtStart) {
    await nodeLogger.close();
    // A stop was requested during start-up, so exit without waiting for start-up to finish. This is safe:
    // crash recovery only replays the log, and the next start can replay it again.
    context.exitNow('ok');
  }

  // Force an exit if the shutdown takes too long. The timer is deliberately never cancelled, in case
  // something keeps the process alive after the node has stopped.
  environment.clock.setTimer(LIMITS.cleanStopMs, () => {
    terminal.fail(
      `did not stop within ${LIMITS.cleanStopMs} ms and was ended; the log keeps all that was acknowledged`,
    );
    context.exitNow(failedWith ?? 'failed');
  });
  await stopAll(context, options, { systemd, reloaders, node, nodeLogger, failedWith });
}

interface Settings extends Pick<ServeInput, 'config' | 'tokens' | 'tls'> {
  readonly ignoredVariables: readonly string[];
}

async function readSettings({ disk }: Environment, input: ConfigInput): Promise<Settings> {
  const { values: config, ignoredVariables } = await loadConfig(disk, input);
  const tokens = config.tokenFile === undefined ? undefined : await readTokens(disk, config.tokenFile);
  return { config, ignoredVariables, tokens, tls: await readTls(disk, config) };
}

/** Only systemd can be asked for more time. Under other supervisors, the wait has to fit their stop timeout. */
async function untilSuccessor(node: ServedNode, systemd: SystemdNotify): Promise<void> {
  const waitMsMax = systemd.isConnected ? LIMITS.successorWaitUnderSystemdMs : LIMITS.successorWaitMs;
  using _extension = systemd.extendTimeout();
  await node.untilSuccessor(waitMsMax);
}

/**
 * The handover gets the time that the wait for a successor has left over. A primary that leaves in the middle
 * of it makes another replica begin a failover, which races with the successor and prolongs the write pause.
 */
async function resign(
  { environment: { clock } }: ServeContext,
  node: ServedNode,
  systemd: SystemdNotify,
  waitedMs: number,
): Promise<void> {
  const timeoutMs = systemd.isConnected
    ? LIMITS.resignationUnderSystemdMs
    : Math.max(LIMITS.resignationMs, LIMITS.successorWaitMs - waitedMs);
  using _extension = systemd.extendTimeout();
  const deadline = deadlineAfter(clock, timeoutMs, () => new Error('the hand-over takes too long'));
  await unlessAborted(node.resign(timeoutMs), deadline.signal);
  deadline.cancel();
}

function createNodeLogger({ stderr, variables }: ServeContext, config: Config, name: string): NodeLogger {
  const isTerminal = (stderr as { isTTY?: boolean }).isTTY === true;
  const format = config.logFormat === 'auto' ? (isTerminal ? 'human' : 'json') : config.logFormat;
  return createLogger({
    level: config.logLevel,
    format,
    name,
    destination: stderr,
    isJournal: isJournal(stderr, variables),
  });
}

/** Waits until a stop signal arrives or the parent's pipe closes. Resolves with the reason for stopping. */
function waitForStopRequest(
  context: ServeContext,
  signals: NodeSignals,
  parentPipe: Readable | undefined,
): Promise<string> {
  void signals.stopNow.then((signal) => {
    context.terminal.fail(`ended at once by a second ${signal}; the log keeps all that was acknowledged`);
    return context.exitNow('failed');
  });
  const parentGone =
    parentPipe === undefined
      ? []
      : [
          new Promise<string>((resolve) => {
            // Stop when the pipe closes or fails. Either the parent process has closed it, or the parent has
            // died.
            parentPipe.once('error', () => resolve('the parent process is gone'));
            parentPipe.once('close', () => resolve('the parent process closed the line'));
            parentPipe.once('end', () => resolve('the parent process closed the line'));
            parentPipe.resume();
          }),
        ];
  return Promise.race([signals.stop, ...parentGone]);
}

function startConfigReloader(
  input: ConfigInput,
  config: Config,
  { environment: { clock, disk } }: ServeContext,
  nodeLogger: NodeLogger,
  node: ServedNode,
): readonly Reloader[] {
  const { file } = input;
  if (file === undefined) return [];
  const { logger } = nodeLogger;
  const reloader = new ConfigReloader({
    clock,
    disk,
    input: { ...input, file },
    config,
    onChange: ({ config: changed, applied, needsRestart }: ConfigChange) => {
      nodeLogger.setLevel(changed.logLevel);
      node.applyConfig(changed);
      if (applied.length > 0) {
        logger.info('the configuration file changed, and this is in effect', {
          file,
          options: applied.join(', '),
        });
      }
      if (needsRestart.length > 0) {
        logger.warn('the configuration file changed, and this needs a restart', {
          file,
          options: needsRestart.join(', '),
        });
      }
    },
    onInvalid: (error) => {
      for (const line of error.message.split('\n')) {
        logger.error('the configuration file is wrong, the node keeps its present configuration', {
          reason: line,
        });
      }
    },
  });
  return [reloader];
}

function startTokenReloader(
  { tokenFile: file }: Config,
  tokens: readonly AccessToken[] | undefined,
  { environment: { clock, disk } }: ServeContext,
  logger: Logger,
  node: ServedNode,
): readonly Reloader[] {
  if (file === undefined || tokens === undefined) return [];
  const reloader = createTokenReloader({
    clock,
    disk,
    file,
    tokens,
    onChange: (changed) => {
      node.applyTokens(changed);
      logger.info('the access tokens changed, and are in effect', { file, scopes: describeScopes(changed) });
    },
    onInvalid: (error) =>
      logger.error('the file of access tokens is wrong, those that were valid stay valid', {
        reason: error.message,
      }),
  });
  return [reloader];
}

function startTlsReloader(
  files: Config,
  credentials: TlsCredentials,
  { environment: { clock, disk }, useTls }: ServeContext,
  logger: Logger,
  node: ServedNode,
): Reloader {
  return new TlsReloader({
    clock,
    disk,
    files,
    credentials,
    onChange: (changed) => {
      useTls(changed);
      node.applyTls(changed);
      logger.info('the certificates changed, and are in effect for new connections');
    },
    onInvalid: (error) =>
      logger.error('the files of certificates are wrong, those that were read before stay in use', {
        reason: error.message,
      }),
    onExpiring: (expiry, daysLeft) => {
      const fields = { file: files.certFile, until: expiry.toISOString() };
      if (daysLeft < 0) {
        logger.error('the certificate has expired: clients and other nodes refuse to connect', fields);
      } else {
        logger.warn(`the certificate ends in ${counted(daysLeft, 'day')}`, fields);
      }
    },
  });
}

/** A reloader monitors configuration files and applies their changes. */
interface Reloader {
  /** Rereads the configuration files at once. Reports any error, even one that was reported before. */
  reload(): Promise<void>;
  close(): Promise<void>;
}

interface Running {
  readonly systemd: SystemdNotify;
  readonly reloaders: readonly Reloader[];
  readonly node: ServedNode | undefined;
  readonly nodeLogger: NodeLogger;
  readonly failedWith: number | undefined;
}

async function stopAll(
  context: ServeContext,
  { parentPipe, exitCodeOf }: ServeOptions,
  { systemd, reloaders, node, nodeLogger, failedWith }: Running,
): Promise<void> {
  const { logger } = nodeLogger;
  void systemd.stopping();
  // Close the reloaders without awaiting them. The files that they read may be on another disk, and a hang
  // there must not block the shutdown.
  for (const reloader of reloaders) void reloader.close();
  try {
    await node?.stop();
    logger.info('stopped');
  } catch (error) {
    logger.error(`the node did not stop cleanly: ${messageOf(error)}`);
    context.exitWith(failedWith ?? exitCodeOf(error, { hasNodeStarted: true }));
  }
  parentPipe?.destroy();
  await context.environment.transport.close();
  await nodeLogger.close();
}

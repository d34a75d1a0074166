/**
 * Handles the signals that a node or a gateway may receive. Without a handler, most would kill the process silently.
 *
 *   SIGINT SIGTERM SIGQUIT SIGPWR   stop cleanly
 *   SIGHUP                          reload the configuration, or stop if the terminal was closed
 *   SIGUSR1 SIGUSR2                 ignore (log rotation sends them; by default, SIGUSR1 opens the debugger)
 *   others                          stop with a failure, so that a service manager restarts the node
 */
import type { EventEmitter } from 'node:events';
import type { Clock } from '../../env/time/clock.ts';
import { StopRequests, type StopSignals } from './stop-signals.ts';

export interface NodeSignals extends StopSignals {
  /** Resolves with an error when a fatal signal arrives that is not a stop request, such as SIGXCPU. */
  readonly killed: Promise<Error>;
}

export interface NodeSignalsOptions {
  readonly clock: Clock;
  readonly onReload: () => void;
  /**
   * Returns true if the file descriptor is currently a terminal. This turns false when the terminal is
   * closed.
   */
  readonly isTerminal: (descriptor: number) => boolean;
}

const STOPPING: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGPWR'];
const IGNORED: readonly NodeJS.Signals[] = ['SIGUSR1', 'SIGUSR2'];
const KILLING: readonly NodeJS.Signals[] = ['SIGALRM', 'SIGVTALRM', 'SIGXCPU', 'SIGIO', 'SIGSTKFLT'];

export function takeNodeSignals(
  process: Pick<EventEmitter, 'on'>,
  { clock, onReload, isTerminal }: NodeSignalsOptions,
): NodeSignals {
  const requests = new StopRequests(clock);
  const killed = Promise.withResolvers<Error>();
  const terminals = [0, 1, 2].filter(isTerminal);
  for (const name of STOPPING) process.on(name, () => requests.take(name));
  for (const name of IGNORED) process.on(name, () => {});
  for (const name of KILLING) {
    process.on(name, () =>
      killed.resolve(new Error(`another process or a limit of the system ended Shiplog with ${name}`)),
    );
  }
  process.on('SIGHUP', () => {
    if (terminals.every(isTerminal)) onReload();
    else requests.take('SIGHUP');
  });
  return { stop: requests.stop, stopNow: requests.stopNow, killed: killed.promise };
}

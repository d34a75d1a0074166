/**
 * What the signals of administrators and of the system mean to a node. By default most of them would end it
 * without a word in its log.
 *
 *   SIGINT SIGTERM SIGQUIT SIGPWR    stop
 *   SIGHUP                           read the configuration again; stop where it says that the node's terminal was closed
 *   SIGUSR1 SIGUSR2                  nothing: other programs open their logs again, or worse, Node.js its debugger
 *   others                           stop, as after a failure: a service manager then starts the node again
 */
import type { EventEmitter } from 'node:events';
import type { Clock } from '../../env/time/clock.ts';
import { StopWish, type StopSignals } from './stop-signals.ts';

export interface NodeSignals extends StopSignals {
  /** Resolves with what ended the node although nobody wished it to stop. */
  readonly killed: Promise<Error>;
}

export interface NodeSignalsOptions {
  readonly clock: Clock;
  readonly onReload: () => void;
  /** Whether this descriptor is a terminal at the moment: one that was closed is none any more. */
  readonly isTerminal: (descriptor: number) => boolean;
}

const STOPPING: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGPWR'];
const IGNORED: readonly NodeJS.Signals[] = ['SIGUSR1', 'SIGUSR2'];
const KILLING: readonly NodeJS.Signals[] = ['SIGALRM', 'SIGVTALRM', 'SIGXCPU', 'SIGIO', 'SIGSTKFLT'];

export function takeNodeSignals(
  process: Pick<EventEmitter, 'on'>,
  { clock, onReload, isTerminal }: NodeSignalsOptions,
): NodeSignals {
  const wish = new StopWish(clock);
  const killed = Promise.withResolvers<Error>();
  const terminals = [0, 1, 2].filter(isTerminal);
  for (const name of STOPPING) process.on(name, () => wish.take(name));
  for (const name of IGNORED) process.on(name, () => {});
  for (const name of KILLING) {
    process.on(name, () =>
      killed.resolve(new Error(`another process or a limit of the system ended the node with ${name}`)),
    );
  }
  process.on('SIGHUP', () => {
    if (terminals.every(isTerminal)) onReload();
    else wish.take('SIGHUP');
  });
  return { stop: wish.stop, stopNow: wish.stopNow, killed: killed.promise };
}

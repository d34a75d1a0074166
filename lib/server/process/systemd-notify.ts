/**
 * Tells systemd how the service is (Type=notify). Node can't make Unix datagram sockets, but writes to one
 * that it was started with: `bin/shiplog` connects it, or systemd does (OpenFile=). So each message comes
 * from the main process, the only one that NotifyAccess=main believes. The connection stays when systemd is
 * replaced by a newer version. Without NOTIFY_SOCKET, silence.
 */
import { write } from 'node:fs';
import { messageOf } from '../../base/errors.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';

export interface SystemdNotifyOptions {
  readonly clock: Clock;
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly pid: number;
  /** A message did not get through: systemd may give the service up. */
  readonly onFailure: (message: string) => void;
}

export class SystemdNotify {
  readonly #options: SystemdNotifyOptions;
  readonly #isAsked: boolean;
  /** Undefined where nobody has passed one on. */
  readonly #descriptor: number | undefined;
  /** Undefined where there is no watchdog. */
  readonly #watchdogIntervalMs: number | undefined;
  #timer: Timer | undefined;
  #isProving = false;
  #isStopping = false;

  constructor(options: SystemdNotifyOptions) {
    const {
      NOTIFY_SOCKET: socket,
      WATCHDOG_USEC: microseconds,
      WATCHDOG_PID: watchdogPid,
    } = options.variables;
    this.#options = options;
    this.#isAsked = (socket ?? '') !== '';
    this.#descriptor = passedDescriptor(options);
    const isForUs = (watchdogPid ?? '') === '' || watchdogPid === String(options.pid);
    // Half of the limit leaves room for one late message.
    const intervalMs = Number(microseconds) / 2_000;
    this.#watchdogIntervalMs = isForUs && intervalMs > 0 ? intervalMs : undefined;
  }

  /**
   * The service is up; from here on the watchdog is fed each time that `prove` resolves, and starves while it
   * does not.
   */
  async ready(status: string, prove: () => Promise<void>): Promise<void> {
    await this.#send('READY=1', `STATUS=${status}`);
    if (this.#isAsked && !this.#isStopping && this.#watchdogIntervalMs !== undefined) {
      this.#feed(this.#watchdogIntervalMs, prove);
    }
  }

  async stopping(): Promise<void> {
    this.#isStopping = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    await this.#send('STOPPING=1');
  }

  #feed(intervalMs: number, prove: () => Promise<void>): void {
    this.#timer = this.#options.clock.setTimer(intervalMs, () => {
      this.#feed(intervalMs, prove);
      if (this.#isProving) {
        this.#options.onFailure(`the disk has taken no write for ${intervalMs} ms: the watchdog is not fed`);
      } else {
        void this.#proveAndFeed(prove);
      }
    });
  }

  async #proveAndFeed(prove: () => Promise<void>): Promise<void> {
    this.#isProving = true;
    try {
      await prove();
      if (this.#timer !== undefined) await this.#send('WATCHDOG=1');
    } catch (error) {
      this.#options.onFailure(`the disk does not take a write, the watchdog is not fed: ${messageOf(error)}`);
    } finally {
      this.#isProving = false;
    }
  }

  /** Never rejects. */
  #send(...assignments: readonly string[]): Promise<void> {
    if (!this.#isAsked) return Promise.resolve();
    return new Promise((resolve) => {
      const done = (failure?: string): void => {
        if (failure !== undefined) {
          this.#options.onFailure(`systemd does not hear ${assignments[0]}: ${failure}`);
        }
        resolve();
      };
      if (this.#descriptor === undefined) {
        done(
          'there is no connection to its socket; bin/shiplog makes one where Perl is installed, ' +
            'OpenFile= in the unit from systemd 253 on',
        );
      }
      // One write is one datagram. Not writeSync: a systemd that reads nothing would hold the event loop.
      else {
        write(this.#descriptor, assignments.join('\n'), (error) => done(error?.message));
      }
    });
  }
}

/** By the protocol of sd_listen_fds(3): names of descriptors, the first of which is 3. */
function passedDescriptor({ variables, pid }: SystemdNotifyOptions): number | undefined {
  const { LISTEN_PID: listenPid, LISTEN_FDNAMES: names = '' } = variables;
  const index = listenPid === String(pid) ? names.split(':').indexOf('notify') : -1;
  return index < 0 ? undefined : 3 + index;
}

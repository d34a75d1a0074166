/**
 * Reports the service's state to systemd (Type=notify). Does nothing without NOTIFY_SOCKET.
 *
 * systemd expects the messages on a Unix datagram socket, which Node.js can't create. So `bin/shiplog` or
 * systemd (OpenFile=) opens the socket, and this process inherits it.
 *
 * An inherited socket has two advantages:
 * - The messages come from the main process, as NotifyAccess=main requires.
 * - The connection survives an upgrade of systemd.
 */
import { write } from 'node:fs';
import { messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';

export interface SystemdNotifyOptions {
  readonly clock: Clock;
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly pid: number;
  /** Called when a message to systemd was not sent. systemd may then consider the service failed. */
  readonly onFailure: (message: string) => void;
}

const STATUS_INTERVAL_MS = 1_000;
const EXTENSION_INTERVAL_MS = 1_000;
/** Each extension leaves a node the time for a short handover and a clean stop, with some to spare. */
const EXTENSION_MS = LIMITS.resignationMs + LIMITS.cleanStopMs + 3 * EXTENSION_INTERVAL_MS;

export class SystemdNotify {
  readonly #options: SystemdNotifyOptions;
  readonly #isAsked: boolean;
  /** The file descriptor of the notification socket, or undefined if the process inherited none. */
  readonly #descriptor: number | undefined;
  /** The interval between watchdog pings, or undefined if the watchdog is off. */
  readonly #watchdogIntervalMs: number | undefined;
  #timer: Timer | undefined;
  #statusTimer: Timer | undefined;
  #startExtension: Disposable | undefined;
  #isReady = false;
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
    // Ping at half of the watchdog's timeout, so that one late message does no harm.
    const intervalMs = Number(microseconds) / 2_000;
    this.#watchdogIntervalMs = isForUs && intervalMs > 0 ? intervalMs : undefined;
  }

  /** True if systemd expects messages, and this process can send them. */
  get isConnected(): boolean {
    return this.#isAsked && this.#descriptor !== undefined;
  }

  /**
   * Tells systemd that the service is up, and starts the watchdog pings. A later call replaces the status
   * and the check.
   * @param describe returns the text for `systemctl status`. It is polled, and each change is sent.
   * @param prove a liveness check that runs before each ping. The ping is sent only if the check resolves.
   */
  async ready(describe: () => string, prove: () => Promise<void>): Promise<void> {
    this.#isReady = true;
    this.#startExtension?.[Symbol.dispose]();
    const status = describe();
    await this.#send('READY=1', `STATUS=${status}`);
    this.#followStatus(describe, status);
    if (this.#isAsked && !this.#isStopping && this.#watchdogIntervalMs !== undefined) {
      this.#timer?.cancel();
      this.#feed(this.#watchdogIntervalMs, prove);
    }
  }

  /** Lifts the start timeout until the node is ready: a migration takes as long as the table is large. */
  migrating(): void {
    if (this.#isReady || this.#isStopping || this.#startExtension !== undefined) return;
    this.#startExtension = this.extendTimeout();
    void this.#send('STATUS=migrates its table');
  }

  /**
   * Keeps putting off the unit's start or stop timeout, until the result is disposed of. A process that hangs sends no
   * further extension, so systemd still kills it soon.
   */
  extendTimeout(): Disposable {
    let timer: Timer | undefined;
    const extendLater = (): void => {
      timer = this.#options.clock.setTimer(EXTENSION_INTERVAL_MS, () => {
        void this.#send(`EXTEND_TIMEOUT_USEC=${EXTENSION_MS * 1_000}`);
        extendLater();
      });
    };
    if (this.isConnected) extendLater();
    return { [Symbol.dispose]: () => timer?.cancel() };
  }

  async stopping(): Promise<void> {
    this.#isStopping = true;
    this.#startExtension?.[Symbol.dispose]();
    this.#statusTimer?.cancel();
    this.#timer?.cancel();
    this.#timer = undefined;
    await this.#send('STOPPING=1');
  }

  #followStatus(describe: () => string, lastSent: string): void {
    if (!this.#isAsked || this.#isStopping) return;
    this.#statusTimer?.cancel();
    this.#statusTimer = this.#options.clock.setTimer(STATUS_INTERVAL_MS, () => {
      const status = describe();
      if (status !== lastSent) void this.#send(`STATUS=${status}`);
      this.#followStatus(describe, status);
    });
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

  /** Sends one message to systemd. Never rejects; failures go to `onFailure`. */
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
      // Send the message with one asynchronous write, which makes one datagram. `writeSync` would block the
      // event loop if systemd stopped reading.
      else {
        write(this.#descriptor, assignments.join('\n'), (error) => done(error?.message));
      }
    });
  }
}

/**
 * Returns the inherited file descriptor named `notify`, if there is one. As sd_listen_fds(3) specifies,
 * LISTEN_FDNAMES lists the names in order, and the descriptors start at 3.
 */
function passedDescriptor({ variables, pid }: SystemdNotifyOptions): number | undefined {
  const { LISTEN_PID: listenPid, LISTEN_FDNAMES: names = '' } = variables;
  const index = listenPid === String(pid) ? names.split(':').indexOf('notify') : -1;
  return index < 0 ? undefined : 3 + index;
}

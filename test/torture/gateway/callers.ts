/** The kinds of Redis client in the campaign. They differ in what they do when a reply is late. */
import { Redis, ReplyError } from 'ioredis';

import { Wire } from '../../redis/wire.ts';
import type { Outcome } from './key-check.ts';

export type Commands = readonly (readonly string[])[];

export interface Caller extends Disposable {
  readonly name: string;
  /** Counts the connections that the gateway has closed. */
  readonly closedCount: number;
  /** Sends the commands at once, and returns the outcome of each. */
  send(commands: Commands): Promise<Outcome[]>;
}

/** After so many timeouts in a row a client waits longer, so that it makes progress on a slow machine. */
const TIMEOUTS_PER_DOUBLING = 6;

export interface Impatience {
  readonly timeoutMs: number;
  readonly hangUp: 'FIN' | 'RST';
}

/** Waits for each reply. With an `Impatience`, it hangs up after the timeout and connects again. */
export class BareCaller implements Caller {
  readonly name: string;
  closedCount = 0;
  readonly #port: number;
  readonly #impatience: Impatience | undefined;
  #wire: Wire;
  #timeoutsInARow = 0;

  constructor(port: number, impatience?: Impatience) {
    this.name = impatience === undefined ? 'patient' : `${impatience.hangUp}-after-${impatience.timeoutMs}ms`;
    this.#port = port;
    this.#impatience = impatience;
    this.#wire = new Wire(port);
  }

  async send(commands: Commands): Promise<Outcome[]> {
    let hasHungUp = false;
    const hangUp = (): void => {
      hasHungUp = true;
      this.#timeoutsInARow += 1;
      const { socket } = this.#wire;
      if (this.#impatience?.hangUp === 'RST' && !socket.connecting) socket.resetAndDestroy();
      else socket.destroy();
    };
    const factor = 2 ** Math.floor(this.#timeoutsInARow / TIMEOUTS_PER_DOUBLING);
    const timer = this.#impatience && setTimeout(hangUp, factor * this.#impatience.timeoutMs);
    try {
      const replies = await this.#wire.pipeline(commands);
      this.#timeoutsInARow = 0;
      return replies.map((reply) =>
        reply.startsWith('-') ? outcomeOfError(reply.slice(1)) : 'acknowledged',
      );
    } catch {
      if (!hasHungUp) this.closedCount += 1;
      this.#wire = new Wire(this.#port);
      return commands.map(() => (hasHungUp ? 'abandoned' : 'unknown'));
    } finally {
      clearTimeout(timer);
    }
  }

  [Symbol.dispose](): void {
    this.#wire[Symbol.dispose]();
  }
}

/** With its defaults, ioredis waits for ever, and sends a command again if the connection closes. */
export class IoredisCaller implements Caller {
  readonly name = 'ioredis';
  closedCount = 0;
  readonly #redis: Redis;

  constructor(port: number) {
    this.#redis = new Redis(port, '127.0.0.1').on('reconnecting', () => (this.closedCount += 1));
  }

  send(commands: Commands): Promise<Outcome[]> {
    return Promise.all(commands.map((command) => this.#call(command)));
  }

  async #call([name, ...args]: readonly string[]): Promise<Outcome> {
    try {
      await this.#redis.call(name!, args);
      return 'acknowledged';
    } catch (error) {
      return error instanceof ReplyError ? outcomeOfError((error as Error).message) : 'unknown';
    }
  }

  [Symbol.dispose](): void {
    this.#redis.disconnect();
  }
}

function outcomeOfError(message: string): Outcome {
  return message.startsWith('ERR outcome-unknown') ? 'unknown' : 'refused';
}

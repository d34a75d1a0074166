/** The kinds of Redis client in the campaign. They differ in what they do when a reply is late. */
import { Redis, ReplyError } from 'ioredis';

import { Wire } from '../../../redis/wire.ts';
import type { Outcome } from './key-check.ts';

export type Commands = readonly (readonly string[])[];

export interface Caller extends Disposable {
  readonly name: string;
  /** Is Infinity for a client that never hangs up. */
  readonly timeoutMs: number;
  /** Counts the connections that the gateway has closed. */
  readonly closedCount: number;
  /** The first reply that has called a collection damaged. */
  readonly damageReply: string | undefined;
  /** Sends the commands at once, and returns the outcome of each. */
  send(commands: Commands): Promise<Outcome[]>;
}

export interface HangUpPolicy {
  readonly timeoutMs: number;
  readonly hangUp: 'FIN' | 'RST';
}

/**
 * Waits for each reply. With a `HangUpPolicy`, it hangs up after the timeout and connects again. The timeout never
 * grows, because a client that backs off would relieve the gateway and hide a collapse.
 */
export class BareCaller implements Caller {
  readonly name: string;
  readonly timeoutMs: number;
  closedCount = 0;
  damageReply: string | undefined;
  readonly #port: number;
  readonly #hangUpPolicy: HangUpPolicy | undefined;
  #wire: Wire;

  constructor(port: number, hangUpPolicy?: HangUpPolicy) {
    this.name =
      hangUpPolicy === undefined ? 'patient' : `${hangUpPolicy.hangUp}-after-${hangUpPolicy.timeoutMs}ms`;
    this.timeoutMs = hangUpPolicy?.timeoutMs ?? Infinity;
    this.#port = port;
    this.#hangUpPolicy = hangUpPolicy;
    this.#wire = new Wire(port);
  }

  async send(commands: Commands, timeoutMs = this.timeoutMs): Promise<Outcome[]> {
    let hasHungUp = false;
    const hangUp = (): void => {
      hasHungUp = true;
      const { socket } = this.#wire;
      if (this.#hangUpPolicy?.hangUp === 'RST' && !socket.connecting) socket.resetAndDestroy();
      else socket.destroy();
    };
    const timer = this.#hangUpPolicy && setTimeout(hangUp, timeoutMs);
    try {
      const replies = await this.#wire.pipeline(commands);
      this.damageReply ??= replies.find(tellsOfDamage);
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
  readonly timeoutMs = Infinity;
  closedCount = 0;
  damageReply: string | undefined;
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
      const { message } = error as Error;
      if (tellsOfDamage(message)) this.damageReply ??= message;
      return error instanceof ReplyError ? outcomeOfError(message) : 'unknown';
    }
  }

  [Symbol.dispose](): void {
    this.#redis.disconnect();
  }
}

function tellsOfDamage(reply: string): boolean {
  return reply.includes(' is damaged');
}

export function outcomeOfError(message: string): Outcome {
  return message.startsWith('ERR outcome-unknown') ? 'unknown' : 'refused';
}

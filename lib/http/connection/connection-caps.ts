/**
 * Which connections are closed as soon as they are open. All of those are counted, and the log says now and
 * then that there are some.
 */
import type { Socket } from 'node:net';

import type { Clock } from '../../env/time/clock.ts';
import { readDescriptorLimit } from '../../env/disk/descriptor-limit.ts';
import type { LogFields, Logger } from '../../env/observe/logger.ts';
import { descriptorOf } from './node-insides.ts';

const LOG_INTERVAL_MS = 60_000;
/** For files and for connections to other nodes; an eighth where the limit is low. */
const DESCRIPTORS_KEPT = 64;

const MESSAGES = {
  descriptors:
    'refusing connections, since there are no file descriptors for them: raise the limit (ulimit -n, ' +
    'LimitNOFILE=)',
  total: 'refusing connections, since there are connectionsMax already',
  address: 'refusing connections of an address that has connectionsPerAddressMax already',
} as const;

export class ConnectionCaps {
  readonly #options: { readonly clock: Clock; readonly logger: Logger };
  readonly #perAddressMax: number;
  readonly #descriptorLimit = readDescriptorLimit();
  readonly #byOrigin = new Map<string, number>();
  readonly #loggedMs = new Map<keyof typeof MESSAGES, number>();
  #refusedCount = 0;

  /**
   * @param perAddressMax has to leave room for a load balancer, behind which all clients have one address.
   */
  constructor(options: { readonly clock: Clock; readonly logger: Logger }, perAddressMax: number) {
    this.#options = options;
    this.#perAddressMax = perAddressMax;
  }

  get refusedCount(): number {
    return this.#refusedCount;
  }

  /**
   * Counts a connection until it is closed.
   * @returns false where it is refused.
   */
  admit(socket: Socket): boolean {
    if (!isWithinDescriptorCap(socket, this.#descriptorLimit)) {
      return this.refuse('descriptors', { descriptorLimit: this.#descriptorLimit });
    }
    // Undefined where it is gone already.
    const origin = originOf(socket.remoteAddress ?? '');
    const count = this.#byOrigin.get(origin) ?? 0;
    if (count >= this.#perAddressMax) return this.refuse('address', { address: socket.remoteAddress });
    this.#byOrigin.set(origin, count + 1);
    socket.once('close', () => {
      const left = this.#byOrigin.get(origin)! - 1;
      if (left === 0) this.#byOrigin.delete(origin);
      else this.#byOrigin.set(origin, left);
    });
    return true;
  }

  refuse(reason: keyof typeof MESSAGES, fields: LogFields): false {
    this.#refusedCount += 1;
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - (this.#loggedMs.get(reason) ?? -Infinity) < LOG_INTERVAL_MS) return false;
    this.#loggedMs.set(reason, nowMs);
    this.#options.logger.warn(MESSAGES[reason], { ...fields, refusedSinceStart: this.#refusedCount });
    return false;
  }
}

/**
 * If connections could take all descriptors, the next ones would be closed below Node, which neither counts
 * them nor says so. The system gives a connection the lowest number that is free: a high one says that nearly
 * all are taken.
 */
export function isWithinDescriptorCap(socket: Socket, limit = Infinity): boolean {
  return descriptorOf(socket) < limit - Math.min(DESCRIPTORS_KEPT, Math.ceil(limit / 8));
}

/** Whoever has one IPv6 address has all of its network, 2^64 of them: they count as one. */
export function originOf(address: string): string {
  const mapped = /^::ffff:([\d.]+)$/.exec(address)?.[1];
  if (mapped !== undefined) return mapped;
  if (!address.includes(':')) return address;
  const [before = '', after = ''] = address.split('%')[0]!.split('::');
  const [head, tail] = [before, after].map((part) => (part === '' ? [] : part.split(':'))) as [
    string[],
    string[],
  ];
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => '0');
  return [...head, ...zeros, ...tail].slice(0, 4).join(':');
}

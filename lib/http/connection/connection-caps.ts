/** Refuses new connections beyond the limits. It counts each refusal, and logs a reason at most once a minute. */
import type { Socket } from 'node:net';
import { readDescriptorLimit } from '../../env/disk/descriptor-limit.ts';
import { descriptorOf } from '../../env/network/socket-outlet.ts';
import type { LogFields, Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';

const LOG_INTERVAL_MS = 60_000;
/** The descriptors kept free for files and peers, but at most an eighth of the process's limit. */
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

  /** @param perAddressMax must allow for a load balancer, whose clients share one address. */
  constructor(options: { readonly clock: Clock; readonly logger: Logger }, perAddressMax: number) {
    this.#options = options;
    this.#perAddressMax = perAddressMax;
  }

  get refusedCount(): number {
    return this.#refusedCount;
  }

  /** Counts a connection against its address until it closes. Returns false if it is refused. */
  admit(socket: Socket): boolean {
    if (!isWithinDescriptorCap(socket, this.#descriptorLimit)) {
      return this.refuse('descriptors', { descriptorLimit: this.#descriptorLimit });
    }
    // `remoteAddress` is undefined if the connection has already closed.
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
 * Returns whether enough descriptors are left. Without any, libuv would drop new connections, uncounted and
 * unlogged. The kernel assigns the lowest free number, so a high one means that few are left.
 */
export function isWithinDescriptorCap(socket: Socket, limit = Infinity): boolean {
  return descriptorOf(socket) < limit - Math.min(DESCRIPTORS_KEPT, Math.ceil(limit / 8));
}

/** Returns what an address counts as. An IPv6 client controls a whole /64, so that counts as one. */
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

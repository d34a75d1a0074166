/**
 * Decides which new connections are closed immediately because a limit is reached. Every refusal is counted,
 * and each reason is logged at most once a minute.
 */
import type { Socket } from 'node:net';
import { readDescriptorLimit } from '../../env/disk/descriptor-limit.ts';
import { descriptorOf } from '../../env/network/socket-outlet.ts';
import type { LogFields, Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';

const LOG_INTERVAL_MS = 60_000;
/**
 * The number of file descriptors kept free for files and for connections to peers. A process with a low
 * descriptor limit keeps fewer: at most an eighth of its limit.
 */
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
   * @param perAddressMax the most connections that one client address may have. It must be high enough for a
   * load balancer, whose clients all share one address.
   */
  constructor(options: { readonly clock: Clock; readonly logger: Logger }, perAddressMax: number) {
    this.#options = options;
    this.#perAddressMax = perAddressMax;
  }

  get refusedCount(): number {
    return this.#refusedCount;
  }

  /**
   * Admits a connection, and counts it against its address until it closes.
   * @returns false if the connection is refused.
   */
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
 * Returns whether the process has enough free file descriptors to keep this connection. If the descriptors
 * ran out, libuv would silently drop new connections, and we could neither count nor log the drops.
 *
 * The check looks at the socket's descriptor number. The kernel always assigns the lowest free number, so a
 * high number means that few are left.
 */
export function isWithinDescriptorCap(socket: Socket, limit = Infinity): boolean {
  return descriptorOf(socket) < limit - Math.min(DESCRIPTORS_KEPT, Math.ceil(limit / 8));
}

/**
 * Returns the key under which the connections from an address are counted. All IPv6 addresses in one /64
 * network share a key, because a single client controls the whole network.
 */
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

/**
 * Decides when to give up on forwarded writes that a former primary has not answered. This node gives up only
 * if both of these conditions hold:
 * - New writes go elsewhere. A node that still gets new writes counts as the primary, and might just be slow.
 * - The former primary does not respond to a probe request. After a switchover, it is alive and still answers
 *   the writes that it received. Giving up would needlessly leave their outcomes unknown.
 *
 * With automatic failover, the probes begin while the node still counts as the primary. Its silence is then
 * known when a successor takes over, and the writes move on at once.
 */
import { type Clock, type Timer, deadlineAfter, sleep } from '../../env/time/clock.ts';
import type { Transport } from '../../env/network/transport.ts';
import { probePrimary } from './probe-primary.ts';

export interface FormerPrimariesOptions {
  readonly clock: Clock;
  readonly transport: Transport;
  /** Returns the URLs of the nodes that still owe an answer to a forwarded write. */
  readonly awaitedUrls: () => ReadonlySet<string>;
  /** Returns true if a new write would be forwarded to this URL. */
  readonly forwardsTo: (url: string) => boolean;
  /** Returns true if a write to this URL is overdue, and a replica would take over from a silent primary. */
  readonly isSuspect: (url: string) => boolean;
  readonly onSilent: (url: string) => void;
}

const CHECK_INTERVAL_MS = 250;
const PROBE_TIMEOUT_MS = 1_000;

export class FormerPrimaries {
  readonly #options: FormerPrimariesOptions;
  /** The probes in progress, by URL. A probe is a request that tests whether a former primary is alive. */
  readonly #probes = new Map<string, AbortController>();
  /** The URLs that ignored their last probe while they still got new writes. */
  readonly #silentUrls = new Set<string>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: FormerPrimariesOptions) {
    this.#options = options;
  }

  /** Starts periodic checks, which continue until every forwarded write has been answered. */
  startChecking(): void {
    if (this.#timer !== undefined || this.#isClosed) return;
    this.#timer = this.#options.clock.setTimer(CHECK_INTERVAL_MS, () => this.#check());
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    for (const probe of this.#probes.values()) probe.abort(new Error('this node is stopping'));
  }

  #check(): void {
    const { awaitedUrls, forwardsTo, isSuspect, onSilent } = this.#options;
    this.#timer = undefined;
    const urls = awaitedUrls();
    for (const url of this.#silentUrls) if (!urls.has(url)) this.#silentUrls.delete(url);
    for (const url of urls) {
      const isFormer = !forwardsTo(url);
      if (isFormer && this.#silentUrls.delete(url)) onSilent(url);
      else if (!this.#probes.has(url) && (isFormer || isSuspect(url))) void this.#probe(url);
    }
    if (urls.size > 0) this.startChecking();
  }

  async #probe(url: string): Promise<void> {
    const { clock, forwardsTo, isSuspect, onSilent } = this.#options;
    const probe = new AbortController();
    this.#probes.set(url, probe);
    const deadline = deadlineAfter(clock, PROBE_TIMEOUT_MS, () => new Error('no answer'));
    const signal = AbortSignal.any([deadline.signal, probe.signal]);
    const isAlive = await this.#answers(url, signal);
    // If the probe fails early, wait until its deadline before giving up on the node. A node that is shutting
    // down refuses new connections, but still answers the writes that it has received.
    if (!isAlive) await sleep(clock, PROBE_TIMEOUT_MS, signal).catch(() => {});
    deadline.cancel();
    this.#probes.delete(url);
    this.#silentUrls.delete(url);
    if (isAlive || this.#isClosed) return;
    if (!forwardsTo(url)) onSilent(url);
    else if (isSuspect(url)) this.#silentUrls.add(url);
  }

  async #answers(url: string, signal: AbortSignal): Promise<boolean> {
    try {
      // A 5xx status does not count as a sign of life, because a proxy sends it for a node that it can't
      // reach.
      return (await probePrimary(this.#options.transport, url, signal)) < 500;
    } catch {
      return false;
    }
  }
}

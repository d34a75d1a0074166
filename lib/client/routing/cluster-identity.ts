/**
 * Finds out whether the nodes at the client's URLs belong to another cluster than a position does. That happens
 * when a cluster is created anew, or when the client gets other URLs.
 *
 * A node can't tell by itself: an epoch that it does not know may be that of a promotion which it has missed. So it
 * lets a read wait for ever. The client gives a position up only if each of its nodes is proved to be foreign:
 *
 * - A cluster has one first epoch, so a node in another first epoch is foreign.
 * - For a later epoch, the client asks for the cluster's id once, when it first sees that epoch.
 *
 * A silent node may still have the position, and so prevents the proof.
 */
import { parsePosition } from '../../protocol/position.ts';
import { resultOf } from '../calls/calls.ts';
import { type StatusFacts, EMPTY_READ, isRefusalOfCall } from './cluster-facts.ts';
import { Exchange } from '../request/exchange.ts';
import type { Channel } from '../request/channel.ts';
import type { TokenSource } from './token-source.ts';

/** The way to the nodes, which `reconfigure` may replace. */
interface Access {
  readonly channel: Channel;
  readonly selector: { readonly urls: readonly string[] };
  readonly tokens: TokenSource;
}

const ANSWER_MS = 1_000;

/** Returns the part of a position that names its epoch, such as `1.c04d`. */
export function epochOf(position: string): string {
  return position.slice(0, position.indexOf('-'));
}

export class ClusterIdentity {
  /** While this is true, a read starts `isForeign` at once, and not only when it has stalled. */
  isInDoubt = false;
  readonly #access: () => Access;
  /** The id of each epoch's cluster. It is undefined during the question, and if the node does not tell it. */
  readonly #clusterIds = new Map<string, string | undefined>();
  /** Reads share the survey of their nodes while it is under way. */
  readonly #surveys = new Map<Access, Promise<readonly (StatusFacts | undefined)[]>>();

  constructor(access: () => Access) {
    this.#access = access;
  }

  /** Asks the node that has sent `position` for its cluster, in the background and once for each epoch. */
  learn(position: string, url: string): void {
    if (parseInt(position, 10) <= 1) return;
    const epoch = epochOf(position);
    if (this.#clusterIds.has(epoch)) return;
    this.#clusterIds.set(epoch, undefined);
    this.#ask(url).then(
      (node) => {
        if (mayHave(node, position)) this.#clusterIds.set(epoch, node.clusterId ?? undefined);
        else this.#clusterIds.delete(epoch);
      },
      (error: unknown) => {
        if (!isRefusalOfCall(error)) this.#clusterIds.delete(epoch);
      },
    );
  }

  /** Resolves with true if no node belongs to the cluster of `position`. It never rejects. */
  async isForeign(position: string): Promise<boolean> {
    const access = this.#access();
    const survey =
      this.#surveys.get(access) ??
      Promise.all(access.selector.urls.map((url) => this.#ask(url).catch(() => undefined)));
    this.#surveys.set(access, survey);
    const nodes = await survey;
    this.#surveys.delete(access);
    if (access !== this.#access()) return false;
    // The doubt outlasts a proof, because the read may have ended, and other sessions may have such a position.
    this.isInDoubt = nodes.every((node) => node !== undefined && this.#excludes(node, position));
    return this.isInDoubt;
  }

  #excludes(node: StatusFacts, position: string): boolean {
    if (node.clusterId === null || mayHave(node, position)) return false;
    if (position.startsWith('1.')) return node.position!.startsWith('1.');
    const clusterId = this.#clusterIds.get(epochOf(position));
    return clusterId !== undefined && node.clusterId !== undefined && node.clusterId !== clusterId;
  }

  async #ask(url: string): Promise<StatusFacts> {
    const { channel, tokens } = this.#access();
    const options = { token: tokens.current(), totalMs: ANSWER_MS, refusesRedirects: true };
    const exchange = new Exchange(channel, url, options);
    await exchange.send(EMPTY_READ);
    return (await resultOf(EMPTY_READ, exchange)) ?? {};
  }
}

/**
 * Returns false if the node's history ends before the epoch of `position`, or in a rival of it. A node in a later
 * epoch judges the position itself. That includes a restored cluster, which has a new id but the old history.
 */
function mayHave({ position: reached = '' }: StatusFacts, position: string): boolean {
  const epochNumber = parsePosition(reached)?.epochNumber ?? Infinity;
  return epochNumber > parseInt(position, 10) || epochOf(reached) === epochOf(position);
}

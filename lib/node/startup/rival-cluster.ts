/**
 * Looks for another running cluster among the peers of a restored node, and in its arbiter.
 *
 * A restore creates a new cluster, and nodes of different clusters never fence each other. So a backup that is
 * restored on one machine of a running cluster would become a second primary at an address that clients use.
 */
import { messageOf } from '../../base/errors.ts';
import { challengeCluster } from './signs-of-life.ts';
import { isPrimary } from '../../cluster/peers/find-clone.ts';
import type { PeerQuestions } from '../../cluster/peers/peer-questions.ts';
import type { PeerState } from '../../cluster/peers/peer-state.ts';
import { CALL_TIMEOUT_MS, callArbiter } from '../../cluster/record/call-arbiter.ts';
import { type LeaderRecord, parseLeaderRecord } from '../../cluster/record/leader-record.ts';
import type { NodeOptions } from '../node-options.ts';

export interface RivalCluster {
  readonly clusterId: string;
  /** Tells the operator how the cluster was found. */
  readonly evidence: string;
  readonly peer?: PeerState;
}

/** Returns true if the peer is the primary of another cluster, or replicates from that primary. */
export function runsOtherCluster(peer: PeerState, ownClusterId: string | undefined): boolean {
  return peer.clusterId !== null && peer.clusterId !== ownClusterId && (isPrimary(peer) || peer.isFollowing);
}

export class RivalClusterSearch {
  readonly #node: NodeOptions;
  readonly #peers: Pick<PeerQuestions, 'askStates'>;
  readonly #stopping: AbortSignal;
  /** Calls of the arbiter may cost money, so the search asks it only until it has answered. */
  #record: LeaderRecord | 'none' | undefined;
  #hasChallenged = false;

  constructor(node: NodeOptions, peers: Pick<PeerQuestions, 'askStates'>, stopping: AbortSignal) {
    this.#node = node;
    this.#peers = peers;
    this.#stopping = stopping;
  }

  async find(ownClusterId: string): Promise<RivalCluster | undefined> {
    this.#record ??= await this.#readLeaderRecord().catch(this.#noteFailure);
    const record = this.#record === 'none' ? undefined : this.#record;
    const urls = new Set([...this.#node.peers, ...(record?.urls ?? [])]);
    urls.delete(this.#node.advertiseUrl);
    for (const peer of (await this.#peers.askStates([...urls])).values()) {
      // The nodes of a cluster that `init restore` has replaced learn that from the arbiter, and take no writes.
      if (!runsOtherCluster(peer, ownClusterId) || record?.replaces?.includes(peer.clusterId!)) continue;
      return { clusterId: peer.clusterId!, evidence: `its node ${peer.name} answers`, peer };
    }
    if (record === undefined || record.clusterId === ownClusterId || this.#hasChallenged) return undefined;
    return this.#challenge(record.clusterId).catch(this.#noteFailure);
  }

  async #readLeaderRecord(): Promise<LeaderRecord | 'none'> {
    const { arbiter, environment } = this.#node;
    const stored =
      arbiter && (await callArbiter(environment.clock, CALL_TIMEOUT_MS, (signal) => arbiter.read(signal)));
    const record = stored ? parseLeaderRecord(stored.text) : undefined;
    return typeof record === 'object' ? record : 'none';
  }

  /** A leader record outlives its cluster, so only an answer shows that the cluster runs. */
  async #challenge(clusterId: string): Promise<RivalCluster | undefined> {
    const { arbiter, environment } = this.#node;
    const evidence = await challengeCluster(clusterId, {
      arbiter: arbiter!,
      environment,
      stopping: this.#stopping,
    });
    this.#hasChallenged = true;
    return evidence === undefined ? undefined : { clusterId, evidence };
  }

  /** An arbiter that is down must not prevent a restore. The node's health checks report it. */
  readonly #noteFailure = (error: unknown): undefined => {
    this.#node.logger.debug('the arbiter could not be asked for another cluster', {
      reason: messageOf(error),
    });
  };
}

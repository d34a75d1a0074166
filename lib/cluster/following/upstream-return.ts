/**
 * Brings a read replica back to the node at its option `follow`, after a failure has made it move. Otherwise
 * each restart of an upstream would undo a part of the operator's chain, until all nodes followed the primary.
 */
import { Component } from '../component.ts';
import type { Coordination } from '../coordination.ts';
import type { PeerState } from '../peers/peer-state.ts';
import { canBeUpstream } from './following-plan.ts';

const ASK_INTERVAL_MS = 5_000;
/**
 * A node may answer questions and yet send no log, as behind a proxy that buffers. Reads then fail until the read
 * replica has moved away again, so the pause between two returns doubles up to this limit.
 */
const PAUSE_MS_MAX = 3_600_000;

export class UpstreamReturn extends Component<Coordination> {
  #pauseMs = ASK_INTERVAL_MS;
  /** The monotonic time of the last return. */
  #returnedMs = Number.NEGATIVE_INFINITY;

  get hasMoved(): boolean {
    const { node, role, replicaRole, upstreamAddress } = this.shared;
    return (
      replicaRole.isReadReplica &&
      role.state === 'following' &&
      node.follow !== undefined &&
      node.follow !== upstreamAddress.url
    );
  }

  /** Returns to `follow` if that node is ready. Resolves with the time until the next attempt. */
  async attempt(): Promise<number> {
    const { clock, coordinator } = this.shared;
    // The stream stays open for the first question, so that a node that is down or lags delays no read.
    if ((await this.#readyUpstream()) === undefined) return ASK_INTERVAL_MS;
    const change = { kind: 'search', activity: 'returning to its configured upstream' } as const;
    if (!(await coordinator.exclusivelySoon(change, () => this.#moveBack()))) return ASK_INTERVAL_MS;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#returnedMs > 2 * PAUSE_MS_MAX) this.#pauseMs = ASK_INTERVAL_MS;
    this.#returnedMs = nowMs;
    this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MS_MAX);
    return this.#pauseMs;
  }

  async #moveBack(): Promise<boolean> {
    const { logger, upstream, following } = this.shared;
    if (!this.hasMoved) return false;
    // Ask again once this log has stopped growing. An upstream refuses a follower that is ahead of it, and
    // reports that as a loss of its own data.
    await upstream.stop();
    const peer = await this.#readyUpstream();
    if (!this.hasMoved) return false;
    if (peer === undefined) {
      following.reconnect();
      return false;
    }
    logger.info('returning to the node at follow', { url: peer.url });
    await following.follow(peer);
    return true;
  }

  /**
   * Returns the node at `follow`, if it hears the primary through another node than this one, and has all that
   * this log had before the question.
   */
  async #readyUpstream(): Promise<PeerState | undefined> {
    const { node, facts, coordinator } = this.shared;
    const url = node.follow!;
    const own = facts.peerState();
    const [peer] = (await coordinator.peers.askStates([url])).values();
    if (peer === undefined || facts.isStreamingTo(peer.nodeId) || !canBeUpstream(own, peer)) return undefined;
    // `follow` may be a tunnel, so keep it in place of the URL that the node advertises.
    return { ...peer, url };
  }
}

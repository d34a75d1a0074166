/** Polls the arbiter for a challenge, and objects if this node knows that the challenger must not lead. */
import { messageOf } from '../../../base/errors.ts';
import { Component } from '../../component.ts';
import { isPrimary } from '../../peers/find-clone.ts';
import type { PeerState } from '../../peers/peer-state.ts';
import type { Challenge } from '../../record/probe-entry.ts';
import { IDLE_INTERVAL_MS } from '../../record/leader-record-register.ts';
import type { ProofState } from './proof.ts';

/** An objection that has lost to another write is repeated soon, because the challenge may still stand. */
const RETRY_MS = 100;

export interface ObjectionFacts {
  readonly challenge: Challenge;
  readonly own: PeerState;
  readonly isProven: boolean;
  readonly isHolder: boolean;
  /** True if a proven primary has sent this node a sign of life after the challenge was posted. */
  readonly hearsPrimary: boolean;
}

export class Objector extends Component<ProofState> {
  /** The latest challenge, and when this node first saw it. */
  #seen: { readonly nonce: string; readonly seenMs: number } | undefined;

  /** Returns the time until the next poll is due. */
  async poll(): Promise<number> {
    try {
      if ((await this.#answer()) === 'conflict') return RETRY_MS;
    } catch (error) {
      // The reads of the leader record report an arbiter that is down.
      this.shared.logger.debug('the poll for a challenge has failed', { reason: messageOf(error) });
    }
    return IDLE_INTERVAL_MS;
  }

  async #answer(): Promise<'done' | 'conflict'> {
    const { clock, logger, facts, upstream, register, probe, proof } = this.shared;
    const entry = await probe.read();
    const challenge = entry.message;
    // The note says that no primary runs. This one has started without a challenge, or the arbiter was restored.
    if (challenge?.kind === 'stop' && isPrimary(facts.peerState())) {
      return (await probe.replace(entry, { kind: 'test', nonce: challenge.nonce })) ? 'done' : 'conflict';
    }
    if (challenge?.kind !== 'challenge') return 'done';
    const { nonce } = challenge;
    if (this.#seen?.nonce !== nonce) this.#seen = { nonce, seenMs: clock.monotonicMs() };
    const own = facts.peerState();
    const reason = planObjection({
      challenge,
      own,
      isProven: proof.isProven,
      isHolder: register.known?.holders.includes(own.nodeId) === true,
      // An earlier sign of life may have come from the challenger's previous process.
      hearsPrimary: own.isFollowing && proof.isPrimaryProven && upstream.primaryContactMs > this.#seen.seenMs,
    });
    if (reason === undefined) return 'done';
    if (!(await probe.replace(entry, { kind: 'objection', nonce, reason }))) return 'conflict';
    logger.info('this node has answered a challenge in the arbiter', { challenger: challenge.name, reason });
    return 'done';
  }
}

/** Returns why the challenger must not lead, if this node knows a reason. This function is pure. */
export function planObjection(facts: ObjectionFacts): string | undefined {
  const { challenge, own, isProven, isHolder, hearsPrimary } = facts;
  const epochNumber = own.history.current?.number ?? 0;
  if (challenge.clusterId !== own.clusterId || epochNumber < challenge.epochNumber) return undefined;
  if (isPrimary(own)) return isProven ? `another process, ${own.name}, is the running primary` : undefined;
  if (!isHolder) return undefined;
  if (hearsPrimary) return `${own.name} follows another process as its primary`;
  const hasMore = epochNumber > challenge.epochNumber || own.end.lsn > (challenge.endLsn ?? own.end.lsn);
  return hasMore ? `${own.name} has more of the log` : undefined;
}

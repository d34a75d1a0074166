/**
 * Completes the log of a primary that crashed between streaming a group and syncing it, if the replica crashed
 * too and so has kept the group. The primary fetches the group and appends it, as if its own sync had finished.
 *
 * That needs no arbiter, because it discards nothing and changes no role. It does not prove the process either:
 * the primary is then where it would be after a crash one moment later.
 */
import { ShiplogError, isFailedAssertion, messageOf } from '../../../base/errors.ts';
import { hex32 } from '../../../base/integers.ts';
import { LIMITS } from '../../../base/limits.ts';
import { readBody } from '../../../env/network/transport.ts';
import { deadlineAfter } from '../../../env/time/clock.ts';
import { errorFromProblem } from '../../../protocol/problem.ts';
import { Component } from '../../component.ts';
import type { Coordination } from '../../coordination.ts';
import type { PeerState } from '../../peers/peer-state.ts';
import { EarlyGroup } from '../../replication/early-group.ts';
import { type ReceivedFrame, receivedFrame } from '../../replication/received-frame.ts';
import { StreamDecoder } from '../../replication/stream-protocol.ts';

/** After this many failures in a row the primary gives up, so that the replica can take over. */
const ATTEMPTS_MAX = 8;
const ANSWER_MS_MAX = 2_000;

export class EarlyGroupRecovery extends Component<Coordination> {
  #failureCount = 0;

  /** Tries once to append what the holder has beyond this node's log. Fences this node if that can't work. */
  async attempt(holder: PeerState): Promise<void> {
    const { logger, facts, coordinator } = this.shared;
    try {
      const activity = `fetching its last write from ${holder.name}`;
      await coordinator.exclusivelySoon({ kind: 'other', activity }, () => this.#recover(holder));
      this.#failureCount = 0;
    } catch (error) {
      if (isFailedAssertion(error)) throw error;
      if (facts.state !== 'proving') return;
      logger.info('this node could not fetch its last write', {
        from: holder.name,
        reason: messageOf(error),
      });
      this.#failureCount += 1;
      if (this.#failureCount >= ATTEMPTS_MAX) coordinator.fenceBehind(holder);
    }
  }

  async #recover(holder: PeerState): Promise<void> {
    const { logger, facts, generation, coordinator } = this.shared;
    const frames = await this.#fetchGroup(holder);
    if (facts.state !== 'proving') return;
    if (frames === undefined) return coordinator.fenceBehind(holder);
    await generation.engine!.committer.commit(frames);
    logger.info('this node has fetched a write that had reached only a replica before the crash', {
      from: holder.name,
      throughLsn: holder.end.lsn,
    });
  }

  /** Returns undefined if the holder has more than one group, which shows that this node's disk was rolled back. */
  async #fetchGroup(holder: PeerState): Promise<readonly ReceivedFrame[] | undefined> {
    const group = new EarlyGroup(holder.end.lsn);
    let groupWallMs: number | undefined;
    for await (const frame of this.#framesOf(holder)) {
      // The primary gives all frames of a group the same time.
      groupWallMs ??= frame.header.wallMs;
      if (frame.header.wallMs !== groupWallMs || !group.fits(frame)) return undefined;
      group.add(frame);
      if (group.isReady) return group.takeFrames();
    }
    throw new ShiplogError('peer-protocol', `the stream ended before LSN ${holder.end.lsn}`);
  }

  /** Reads the holder's log from the end of this node's own, as an anonymous reader that confirms nothing. */
  async *#framesOf(holder: PeerState): AsyncGenerator<ReceivedFrame> {
    const { environment, clock, facts } = this.shared;
    const { end, history } = facts.peerState();
    const query = new URLSearchParams({
      after: String(end.lsn),
      epoch: history.current!.id,
      chain: hex32(end.chain),
    });
    const deadline = deadlineAfter(
      clock,
      ANSWER_MS_MAX,
      () => new Error(`no answer within ${ANSWER_MS_MAX} ms`),
    );
    try {
      const { status, body } = await environment.transport.request(holder.url, {
        method: 'GET',
        target: `/wal?${query.toString()}`,
        headers: {},
        signal: deadline.signal,
      });
      if (status !== 200) throw errorFromProblem(status, await readBody(body, LIMITS.controlPayloadBytesMax));
      const decoder = new StreamDecoder();
      for await (const chunk of body) {
        for (const record of decoder.push(Buffer.from(chunk))) {
          if (record.type === 'frame') yield receivedFrame(record);
        }
      }
    } finally {
      deadline.cancel();
    }
  }
}

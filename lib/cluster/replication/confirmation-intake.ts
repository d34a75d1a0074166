/**
 * Reads the confirmations in which followers report how much of the log they have stored and applied. Passes
 * each confirmation on to the follower table, to `Membership` and to `LeaseGranter`.
 */
import { unlessAborted } from '../../base/async/unless-aborted.ts';
import { ShiplogError, isDiskFull, isShiplogError } from '../../base/errors.ts';
import {
  type TransportRequest,
  type TransportResponse,
  bodyOf,
  queryOf,
} from '../../env/network/transport.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Wal } from '../../storage/wal/wal.ts';
import type { Membership } from '../membership/membership.ts';
import type { LeaseGranter } from '../read-leases/lease-granter.ts';
import { ConfirmationDecoder } from './confirmation.ts';
import type { FollowerTable } from '../membership/follower-table.ts';
import type { OutgoingStream } from './outgoing-stream.ts';
import type { RollCalls } from './roll-calls.ts';
import type { Confirmation } from '../membership/follower.ts';

export interface ConfirmationIntakeOptions {
  readonly wal: Pick<Wal, 'history'>;
  readonly logger: Logger;
  readonly streams: ReadonlyMap<string, OutgoingStream>;
  readonly followers: Pick<FollowerTable, 'ofStream' | 'confirm'>;
  readonly membership: Pick<Membership, 'enroll' | 'noteConfirmation'>;
  readonly rollCalls: Pick<RollCalls, 'noteAnswer'>;
  readonly leases: Pick<LeaseGranter, 'notePace' | 'noteConfirmation'>;
}

export class ConfirmationIntake {
  readonly #options: ConfirmationIntakeOptions;

  constructor(options: ConfirmationIntakeOptions) {
    this.#options = options;
  }

  /**
   * Serves `POST /peer/confirm?stream=<id>`. The request body carries one line per confirmation for as long
   * as the log stream lives. Every line also counts as a sign of life.
   */
  async serve(request: TransportRequest): Promise<TransportResponse> {
    const streamId = queryOf(request.target).get('stream') ?? '';
    const stream = this.#options.streams.get(streamId);
    if (stream?.nodeId === undefined) {
      throw new ShiplogError('bad-request', `there is no stream ${streamId} that takes confirmations`);
    }
    if (request.body === undefined || request.body instanceof Uint8Array) {
      throw new ShiplogError('bad-request', 'confirmations come as an endless body');
    }
    stream.hasConfirmationRequest = true;
    try {
      await this.#options.membership.enroll(stream);
      // Stop reading confirmations when this follower's log stream is dropped. Waiting for the request body
      // to end is not enough: on a half-open connection it never does.
      await unlessAborted(this.#readConfirmations(stream, request.body), stream.dropping.signal);
    } catch (error) {
      if (isDiskFull(error)) {
        throw new ShiplogError(
          'disk-full',
          `the primary has no disk space to save this replica as a member: ${error.message}`,
          { cause: error },
        );
      }
      // Ignore network errors, because a broken connection is the usual way for this request to end. Rethrow
      // only Shiplog's own errors.
      if (isShiplogError(error)) throw error;
    } finally {
      // The log stream is useless without its confirmations, so both connections end together.
      stream.dropping.abort(new Error('the confirmations ended'));
    }
    return { status: 204, headers: {}, body: bodyOf() };
  }

  async #readConfirmations(stream: OutgoingStream, body: AsyncIterable<Uint8Array>): Promise<void> {
    const decoder = new ConfirmationDecoder();
    for await (const chunk of body) {
      for (const confirmation of decoder.push(chunk)) {
        if (stream.dropping.signal.aborted || !this.#options.streams.has(stream.streamId)) return;
        this.#confirm(stream, confirmation);
      }
    }
  }

  #confirm(stream: OutgoingStream, confirmation: Confirmation): void {
    const { wal, logger, followers, membership, leases, rollCalls } = this.#options;
    const follower = followers.ofStream(stream);
    if (follower === undefined) return;
    leases.notePace(follower, stream);
    // The follower reports how far its log goes, and in which epoch. If this node's log does not contain that
    // epoch, the same LSNs may stand for different writes. The report then counts as LSN 0.
    const isOurs = wal.history.find(confirmation.epochId) !== undefined || confirmation.durableLsn === 0;
    // Check whether the follower has saved the latest list of cluster members that was sent to it. Compare
    // the lists' sequence numbers, not their content. If a node leaves and rejoins, the latest list equals an
    // old one, and the follower may have saved only the old one.
    const { listCount = 0 } = confirmation;
    const savedMembers =
      listCount >= stream.changedListCount && listCount <= stream.listCount ? stream.sentMembers : null;
    if (listCount === stream.listCount) rollCalls.noteAnswer(stream);
    followers.confirm(
      follower,
      isOurs ? confirmation : { ...confirmation, durableLsn: 0, appliedLsn: 0, isReady: false },
      savedMembers,
    );
    if (confirmation.table?.isSound === false && follower.table?.isSound !== false) {
      logger.error('the table of a follower is damaged: the messages of that node say why, and what to do', {
        follower: follower.name,
        lsn: confirmation.table.lsn,
      });
    }
    if (confirmation.isReady) stream.clockAheadMs = confirmation.clockAheadMs ?? 0;
    // A read replica has no vote, so it may still follow a primary that the members have replaced.
    if (follower.isReadReplica !== true) membership.noteConfirmation();
    leases.noteConfirmation(follower.nodeId, stream, confirmation);
  }
}

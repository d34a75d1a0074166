import type { TableFinding } from '../../protocol/digest-point.ts';
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import { Notifier } from '../../env/time/notifier.ts';
import type { Clock } from '../../env/time/clock.ts';
import { type Transport, readBody } from '../../env/network/transport.ts';
import { encodeConfirmation } from './confirmation.ts';
import type { MemberList } from '../membership/member-list.ts';
import { RELEASE_REQUEST, HeldLease, LEASE_RENEWAL_MS, type StepGrant } from '../step/step-lease.ts';
import type { HeartbeatFrame } from './stream-protocol.ts';
import type { LogSink } from './log-sink.ts';

/**
 * A replica that is stopping waits at most this long for the primary to confirm that its lease is released.
 */
const RELEASE_TIMEOUT_MS = 100;

export interface ConfirmationSenderOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly upstreamUrl: string;
  readonly sink: LogSink;
  /** The list in which this node stores the upstream's members. It is absent if this node stores no list. */
  readonly members?: Pick<MemberList, 'isSaved'>;
  /** Returns the result of this node's last check of its own table. */
  readonly tableFinding?: () => TableFinding | undefined;
}

/** Sends a replica's confirmations for one stream, and holds the lease whose requests travel in them. */
export class ConfirmationSender {
  readonly #options: ConfirmationSenderOptions;
  readonly #connection: AbortController;
  /** The number of member lists that have arrived on this connection. */
  listCount = 0;
  readonly #lease: HeldLease;
  /** True if the upstream is the primary and grants leases. */
  #canRequestLease = false;
  /** The LSN that all lease holders have applied; -1 while unknown, and Infinity before the first grant. */
  minAppliedLsn = Number.POSITIVE_INFINITY;
  /** Is called when the primary confirms that this node's lease is released. */
  #onReleased = (): void => {};
  #releasing: Promise<void> | undefined;
  /** Wakes the confirmation loop when there is something new to confirm. */
  readonly #notifier: Notifier;

  constructor(options: ConfirmationSenderOptions, connection: AbortController) {
    this.#options = options;
    this.#connection = connection;
    this.#notifier = new Notifier(options.clock);
    this.#lease = new HeldLease(options.clock);
  }

  noteHeartbeat({ keepsStep = false, path }: HeartbeatFrame): void {
    const canRequestLease = keepsStep && path.length === 1;
    if (canRequestLease && !this.#canRequestLease) this.#notifier.notify();
    this.#canRequestLease = canRequestLease;
  }

  noteGrant(grant: StepGrant): void {
    if (grant.ask === RELEASE_REQUEST) return this.#onReleased();
    const wasInStep = this.isInStep;
    // The primary announces `minAppliedLsn` after the grant. Until then the value is unknown.
    if (this.minAppliedLsn === Number.POSITIVE_INFINITY) this.minAppliedLsn = -1;
    this.#lease.accept(grant, this.#options.sink.visibleLsn);
    if (!wasInStep) this.#notifier.notify();
  }

  get isInStep(): boolean {
    return this.#lease.isHeld(this.#options.sink.visibleLsn);
  }

  async releaseLease(): Promise<void> {
    if (this.isInStep) this.#releasing = this.#release();
    await this.#releasing;
  }

  async #release(): Promise<void> {
    const released = Promise.withResolvers<void>();
    const timer = this.#options.clock.setTimer(RELEASE_TIMEOUT_MS, released.resolve);
    this.#lease.release();
    this.#onReleased = released.resolve;
    this.#notifier.notify();
    await released.promise;
    timer.cancel();
  }

  /** Sends a confirmation at once. */
  confirm(): void {
    this.#notifier.notify();
  }

  close(): void {
    this.#notifier.close();
  }

  /** Returns the number of member lists received if the last list is on disk, and otherwise 0. */
  get #savedListCount(): number {
    return this.#options.members?.isSaved === true ? this.listCount : 0;
  }

  /** Sends confirmations for as long as the stream lives. If sending fails, the stream is aborted too. */
  async run(streamId: string): Promise<void> {
    const { transport, upstreamUrl } = this.#options;
    try {
      const response = await transport.request(upstreamUrl, {
        method: 'POST',
        target: `/peer/confirm?stream=${streamId}`,
        headers: { 'content-type': 'application/x-ndjson' },
        body: this.#confirmations(),
        signal: this.#connection.signal,
      });
      const body = await readBody(response.body, LIMITS.controlPayloadBytesMax);
      throw response.status < 300
        ? new ShiplogError('peer-protocol', 'the upstream takes no more confirmations')
        : errorFromProblem(response.status, body);
    } catch (error) {
      this.#connection.abort(error);
    }
  }

  async *#confirmations(): AsyncGenerator<Buffer> {
    const { sink } = this.#options;
    while (!this.#connection.signal.aborted) {
      const durableLsn = sink.end.lsn;
      const appliedLsn = Math.min(sink.visibleLsn, durableLsn);
      const listCount = this.#savedListCount;
      const leaseRequest = this.#canRequestLease ? this.#lease.nextRequest() : undefined;
      yield encodeConfirmation({
        epochId: sink.history.current?.id ?? '',
        durableLsn,
        appliedLsn,
        isReady: sink.isReady,
        listCount,
        leaseRequest,
        receivedGrant: this.#lease.nextReceipt(),
        table: this.#options.tableFinding?.(),
      });
      // If the state advanced while the last line was being sent, confirm again without waiting.
      if (
        sink.end.lsn > durableLsn ||
        Math.min(sink.visibleLsn, durableLsn) > appliedLsn ||
        listCount !== this.#savedListCount
      ) {
        continue;
      }
      await this.#notifier.next(this.#canRequestLease ? LEASE_RENEWAL_MS : LIMITS.heartbeatIntervalMs);
    }
  }
}

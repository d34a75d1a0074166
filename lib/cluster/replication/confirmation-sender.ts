import type { TableFinding } from '../../protocol/digest-point.ts';
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import { Notifier } from '../../env/time/notifier.ts';
import type { Clock } from '../../env/time/clock.ts';
import { type Transport, readBody } from '../../env/network/transport.ts';
import { ConfirmationEncoder } from './confirmation.ts';
import type { Confirmation } from '../membership/follower.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { StreamRole } from '../membership/replica-role.ts';
import type { LongLeases } from '../read-leases/long-leases.ts';
import {
  RELEASE_REQUEST,
  HeldLease,
  LEASE_MS,
  LEASE_RENEWAL_MS,
  type StepGrant,
} from '../read-leases/step-lease.ts';
import type { HeartbeatFrame, HelloFrame } from './stream-protocol.ts';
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
  /** Absent if the follower is not a node. */
  readonly replicaRole?: StreamRole;
  /** This node's copy of the member list, which the upstream sends. Absent if this node keeps no copy. */
  readonly members?: Pick<MemberList, 'isSaved'>;
  /** Returns the result of the last integrity check of this node's SQLite table. */
  readonly tableFinding?: () => TableFinding | undefined;
  readonly clockAheadMs?: () => number | undefined;
  /** This is present if the node has an arbiter. */
  readonly longLeases?: LongLeases | undefined;
}

/**
 * Tells the upstream how much of the log this replica has stored and applied. The same messages request and
 * renew the replica's lease for `ack=step` (see `step-lease.ts`). Each log stream has its own sender.
 */
export class ConfirmationSender {
  readonly #options: ConfirmationSenderOptions;
  readonly #connection: AbortController;
  /** How many versions of the cluster's member list this replica has received on this connection. */
  listCount = 0;
  readonly #lease: HeldLease;
  /** True if this replica is a member that streams directly from the primary, and the primary grants read leases. */
  #canRequestLease = false;
  /**
   * The primary's latest report of the LSN that all lease holders have applied. It is Infinity before this
   * replica's first grant, and -1 from then until the first report.
   */
  minAppliedLsn = Number.POSITIVE_INFINITY;
  /** Is called when the primary confirms that this replica has given up its read lease. */
  #onReleased = (): void => {};
  #releasing: Promise<void> | undefined;
  /** Wakes the confirmation loop when there is something new to confirm. */
  readonly #notifier: Notifier;
  /** The `sentMs` of a heartbeat that has not been echoed yet, less this node's time at its arrival. */
  #echoOffsetMs: number | undefined;

  constructor(options: ConfirmationSenderOptions, connection: AbortController) {
    this.#options = options;
    this.#connection = connection;
    this.#notifier = new Notifier(options.clock);
    this.#lease = new HeldLease(options.clock);
  }

  noteHeartbeat({ keepsStep = false, path, sentMs }: HeartbeatFrame): void {
    if (sentMs !== undefined) this.#echoOffsetMs = sentMs - this.#options.clock.monotonicMs();
    const canRequestLease =
      keepsStep && path.length === 1 && this.#options.replicaRole?.isReadReplica !== true;
    if (canRequestLease && !this.#canRequestLease) this.#notifier.notify();
    this.#canRequestLease = canRequestLease;
  }

  noteGrant(grant: StepGrant): void {
    if (grant.ask === RELEASE_REQUEST) return this.#onReleased();
    if (this.#options.longLeases?.admit(grant.leaseMs ?? LEASE_MS) === false) return;
    const wasInStep = this.isInStep;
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

  /** Returns the sequence number of the last member list received, or 0 if that list is not on disk yet. */
  get #savedListCount(): number {
    return this.#options.members?.isSaved === true ? this.listCount : 0;
  }

  /** Sends confirmations for as long as the stream lives. If sending fails, the stream is aborted too. */
  async run({ streamId }: HelloFrame): Promise<void> {
    const { transport, upstreamUrl } = this.#options;
    try {
      const response = await transport.request(upstreamUrl, {
        method: 'POST',
        target: `/peer/confirm?stream=${streamId}`,
        headers: { 'content-type': 'application/x-ndjson' },
        body: this.#confirmations(new ConfirmationEncoder()),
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

  #nextEchoMs(): number | undefined {
    const offsetMs = this.#echoOffsetMs;
    this.#echoOffsetMs = undefined;
    return offsetMs === undefined ? undefined : Math.round(offsetMs + this.#options.clock.monotonicMs());
  }

  /** Returns the endless request body. A generator would cost twice as many promises for each write. */
  #confirmations(encoder: ConfirmationEncoder): AsyncIterable<Buffer> {
    const { signal } = this.#connection;
    let sent: Confirmation | undefined;
    const nextLine = (): IteratorResult<Buffer> => {
      if (signal.aborted) return { done: true, value: undefined };
      sent = this.#nextConfirmation();
      return { done: false, value: encoder.encode(sent) };
    };
    return { [Symbol.asyncIterator]: () => ({ next: () => this.#untilDue(sent).then(nextLine) }) };
  }

  /** Does not wait if this node made progress, or saved a member list, while `sent` was being sent. */
  #untilDue(sent: Confirmation | undefined): Promise<unknown> {
    const { sink } = this.#options;
    const isDue =
      sent === undefined ||
      sink.end.lsn > sent.durableLsn ||
      Math.min(sink.visibleLsn, sent.durableLsn) > sent.appliedLsn ||
      sent.listCount !== this.#savedListCount;
    if (isDue) return Promise.resolve();
    return this.#notifier.next(this.#canRequestLease ? LEASE_RENEWAL_MS : LIMITS.heartbeatIntervalMs);
  }

  #nextConfirmation(): Confirmation {
    const { sink, longLeases, clockAheadMs, tableFinding } = this.#options;
    const durableLsn = sink.end.lsn;
    const leaseRequest = this.#canRequestLease ? this.#lease.nextRequest() : undefined;
    return {
      epochId: sink.history.current?.id ?? '',
      durableLsn,
      appliedLsn: Math.min(sink.visibleLsn, durableLsn),
      isReady: sink.isReady,
      listCount: this.#savedListCount,
      leaseRequest,
      receivedGrant: this.#lease.nextReceipt(),
      leaseMsMax: leaseRequest === undefined ? undefined : longLeases?.leaseMsMax,
      echoMs: this.#nextEchoMs(),
      clockAheadMs: clockAheadMs?.(),
      table: tableFinding?.(),
    };
  }
}

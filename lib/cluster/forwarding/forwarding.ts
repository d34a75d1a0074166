/**
 * Forwards a client's write from a replica to the primary:
 *
 *   http/ ─▶ Forwarding ─┬─▶ WriteChannel ══ POST /peer/writes ══▶ WriteIntake ─▶ http/ of the primary
 *                        └─▶ a separate HTTP request, if the body is large or the channel is not open
 *
 * A write is sent again only if it certainly was not executed. The sockets of a frozen or dying primary still
 * take bytes, which leaves a write's outcome unknown. So where a replica would take over, an occasional write
 * leaves only after the primary has answered a probe. Without an answer, it can safely go to the successor.
 *
 * The response is delayed until reads on this replica can see the write. So a client can read its own write.
 *
 * If a primary has been replaced and stops responding, `FormerPrimaries` decides when to give up on it.
 */
import { ERROR_KINDS, ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { COMMANDS } from '../../base/installation.ts';
import { LIMITS } from '../../base/limits.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import type { Clock } from '../../env/time/clock.ts';
import {
  type Transport,
  TransportError,
  type TransportResponse,
  readBody,
} from '../../env/network/transport.ts';
import { SharedTimer } from '../../env/time/shared-timer.ts';
import { FormerPrimaries } from './former-primaries.ts';
import { type ForwardedBulkRequest, forwardBulkRequest } from './forwarded-bulk-request.ts';
import type { ForwardListener, ForwardedResponse, ForwardedWrite, WriteRoute } from './forwarded-write.ts';
import { probePrimary } from './probe-primary.ts';
import { type ChannelListener, WriteChannel } from './write-channel.ts';

/** Waits until reads on this node can see the log's writes up to the position `awaited`. */
export interface VisibilityWaiter {
  readonly awaited: Position;
  onShown(): void;
  /**
   * Is called if reads on this node will never see the awaited log position. Either a failover has discarded
   * that position, or this node has stopped serving reads.
   */
  onNeverShown(error: Error): void;
}

/** Notifies each waiter when reads on this node can see the awaited position, or will never see it. */
export interface VisibilityTracker {
  add(waiter: VisibilityWaiter): void;
  delete(waiter: VisibilityWaiter): void;
}

export interface ForwardingOptions {
  /**
   * Sends the writes that are forwarded as individual HTTP requests. These requests carry the client's
   * credentials, and never this node's.
   */
  readonly transport: Transport;
  /**
   * The transport for the persistent connection that carries forwarded writes. The connection is
   * authenticated as this node. Each write on it also carries the access token of the client that sent it.
   */
  readonly peerTransport: Transport;
  readonly clock: Clock;
  /**
   * Returns this node's id. The id can change: a node that was started on a copy of another node's data
   * directory takes a new one.
   */
  readonly nodeId: () => string;
  readonly clusterId: () => string | null;
  /** This replica's URL, which error messages name when they suggest a promotion. */
  readonly ownUrl: string;
  readonly awaited: VisibilityTracker;
  /** Returns the id of the current epoch. */
  readonly epochId: () => string | undefined;
  /** Returns true if this node currently forwards its clients' writes to `url`. */
  readonly forwardsTo: (url: string) => boolean;
  /** Returns true if a replica would take over by itself, should the primary be gone. */
  readonly expectsFailover: () => boolean;
  /**
   * Waits for a new primary after the former primary did not execute a write. Resolves to the route for
   * resending the write, or to undefined if the wait times out.
   *
   * The parameters give the destination, the epoch and the monotonic send time of the first attempt.
   */
  readonly routeAfter: (
    formerUrl: string,
    epochId: string | undefined,
    sentMs: number,
  ) => Promise<WriteRoute | undefined>;
}

/**
 * The minimum time between two attempts to open the persistent connection for forwarded writes. This pause
 * prevents a busy loop if the primary refuses the connection.
 */
const CHANNEL_INTERVAL_MS = 1_000;
/** A write that has had no answer for this long is a reason to check whether the primary is alive. */
const OVERDUE_MS = 250;
/** A probe delays its write by a round trip, so only this many writes in each second get one. */
const PROBES_PER_SECOND_MAX = 5;

export class Forwarding {
  readonly options: ForwardingOptions;
  /** The persistent connection over which writes are forwarded to the current primary. */
  #channel: WriteChannel | undefined;
  /**
   * All persistent connections for forwarded writes. A connection to a former primary stays in this set while
   * writes on it are unanswered.
   */
  readonly #channels = new Set<WriteChannel>();
  #openedMs = Number.NEGATIVE_INFINITY;
  /** The forwarded writes whose clients have not been answered yet. */
  readonly #inFlight = new Set<WriteInFlight>();
  readonly #timer: SharedTimer<WriteInFlight>;
  readonly #formerPrimaries: FormerPrimaries;
  #probesLeft = 0;
  #probesRenewedMs = Number.NEGATIVE_INFINITY;

  constructor(options: ForwardingOptions) {
    this.options = options;
    this.#timer = new SharedTimer(
      options.clock,
      () => this.#inFlight,
      (late) => late.forEach((write) => write.onLate()),
    );
    this.#formerPrimaries = new FormerPrimaries({
      clock: options.clock,
      transport: options.peerTransport,
      awaitedUrls: () => new Set(this.#unanswered().map((write) => write.primaryUrl)),
      forwardsTo: options.forwardsTo,
      isSuspect: (url) => this.#hasOverdueWrite(url) && options.expectsFailover(),
      onSilent: (url) => {
        for (const write of this.#unanswered()) if (write.primaryUrl === url) write.abandon();
      },
    });
  }

  forward(primaryUrl: string, write: ForwardedWrite, timeoutMs: number, listener: ForwardListener): void {
    const forwarded = new WriteInFlight(this, primaryUrl, write, timeoutMs, listener);
    this.#inFlight.add(forwarded);
    this.#timer.schedule(forwarded.deadlineMs);
    this.#formerPrimaries.startChecking();
    const channel = this.#channelTo(primaryUrl);
    if (this.#grantsProbe(write, forwarded.sentMs)) void forwarded.sendAfterProbe(channel);
    else forwarded.send(channel, timeoutMs);
  }

  forwardBulkRequest(
    primaryUrl: string,
    request: ForwardedBulkRequest,
    probeTimeoutMs: number,
  ): Promise<TransportResponse> {
    const headers = { ...request.headers, ...senderHeadersOf(this.options) };
    return forwardBulkRequest({ ...this.options, primaryUrl, probeTimeoutMs }, { ...request, headers });
  }

  #grantsProbe(write: ForwardedWrite, nowMs: number): boolean {
    if (nowMs - this.#probesRenewedMs >= 1_000) {
      this.#probesRenewedMs = nowMs;
      this.#probesLeft = PROBES_PER_SECOND_MAX;
    }
    // A write with an idempotency key needs no probe, because `RepeatedForward` can always send it again.
    if (this.#probesLeft === 0 || write.headers['idempotency-key'] !== undefined) return false;
    this.#probesLeft -= 1;
    return this.options.expectsFailover();
  }

  /** Stops tracking a write. Returns false if the write had already ended. */
  end(write: WriteInFlight): boolean {
    return this.#inFlight.delete(write);
  }

  #unanswered(): readonly WriteInFlight[] {
    return [...this.#inFlight].filter((write) => !write.isAnswered);
  }

  #hasOverdueWrite(primaryUrl: string): boolean {
    const sentMsMax = this.options.clock.monotonicMs() - OVERDUE_MS;
    return this.#unanswered().some((write) => write.primaryUrl === primaryUrl && write.sentMs <= sentMsMax);
  }

  /**
   * Returns the persistent connection to this primary, and starts to open one if there is none. The returned
   * channel may still be connecting. Returns undefined if no channel can be opened yet.
   */
  #channelTo(primaryUrl: string): WriteChannel | undefined {
    if (this.#channel?.primaryUrl === primaryUrl) return this.#channel;
    const { peerTransport, clock, nodeId } = this.options;
    const clusterId = this.options.clusterId();
    if (clusterId === null || clock.monotonicMs() - this.#openedMs < CHANNEL_INTERVAL_MS) return undefined;
    this.#channel?.finish();
    const channel = new WriteChannel({
      transport: peerTransport,
      clock,
      primaryUrl,
      nodeId: nodeId(),
      clusterId,
    });
    this.#openedMs = clock.monotonicMs();
    this.#channel = channel;
    this.#channels.add(channel);
    void channel.ended.then(() => {
      this.#channels.delete(channel);
      if (this.#channel === channel) this.#channel = undefined;
    });
    return channel;
  }

  async close(): Promise<void> {
    this.#formerPrimaries.close();
    for (const channel of this.#channels) channel.close(new Error('this node is stopping'));
    await Promise.all([...this.#channels].map((channel) => channel.ended));
  }
}

/** Tracks one forwarded write until its client can be answered. */
class WriteInFlight implements ChannelListener, VisibilityWaiter {
  readonly primaryUrl: string;
  readonly sentMs: number;
  readonly deadlineMs: number;
  awaited!: Position;
  readonly #forwarding: Forwarding;
  readonly #write: ForwardedWrite;
  readonly #timeoutMs: number;
  readonly #listener: ForwardListener;
  readonly #epochId: string | undefined;
  /**
   * The primary's response, or undefined until it arrives. For a successful put, the primary may send only
   * the put's log position. This field is then `'put'`, and the position is in `this.awaited`.
   */
  #answer: ForwardedResponse | 'put' | undefined;
  #connection: AbortController | undefined;
  #channel: WriteChannel | undefined;
  /** The write's sequence number in the channel. */
  #number = 0;
  #isAbandoned = false;

  constructor(
    forwarding: Forwarding,
    primaryUrl: string,
    write: ForwardedWrite,
    timeoutMs: number,
    listener: ForwardListener,
  ) {
    this.#forwarding = forwarding;
    this.primaryUrl = primaryUrl;
    this.#write = write;
    this.#timeoutMs = timeoutMs;
    this.#listener = listener;
    this.sentMs = forwarding.options.clock.monotonicMs();
    this.#epochId = forwarding.options.epochId();
    this.deadlineMs = this.sentMs + timeoutMs;
  }

  /** True if the primary has responded. Reads on this node may not see the write yet. */
  get isAnswered(): boolean {
    return this.#answer !== undefined;
  }

  /** Sends the write once the primary has answered a probe, with any status. Never rejects. */
  async sendAfterProbe(channel: WriteChannel | undefined): Promise<void> {
    const { peerTransport, clock } = this.#forwarding.options;
    this.#connection = new AbortController();
    const { signal } = this.#connection;
    try {
      await probePrimary(peerTransport, this.primaryUrl, signal);
      signal.throwIfAborted();
    } catch (error) {
      return this.#onNoAnswer(new TransportError(messageOf(error), { cause: error, mayHaveArrived: false }));
    }
    this.send(channel, Math.max(1, Math.floor(this.deadlineMs - clock.monotonicMs())));
  }

  send(channel: WriteChannel | undefined, leftMs: number): void {
    if (channel?.takes(this.#write) !== true) return this.#sendAlone();
    this.#channel = channel;
    this.#number = channel.send(this.#write, leftMs, this);
  }

  #sendAlone(): void {
    const { options } = this.#forwarding;
    const { method, target, headers, body } = this.#write;
    this.#channel = undefined;
    this.#connection = new AbortController();
    options.transport
      .request(this.primaryUrl, {
        method,
        target,
        ...(body !== undefined && { body }),
        headers: { ...headers, ...senderHeadersOf(options) },
        signal: this.#connection.signal,
      })
      // No write has a larger response than a batch.
      .then(async (response) => ({
        status: response.status,
        headers: response.headers,
        body: await readBody(response.body, LIMITS.batchAnswerBytesMax),
      }))
      .then(
        (response) => this.onAnswer(response),
        (error: unknown) => this.#onNoAnswer(error),
      );
  }

  onLost(error: TransportError): void {
    if (error.mayHaveArrived) this.#fail(error);
    else this.#sendAlone();
  }

  onPut(position: Position): void {
    this.#answer = 'put';
    this.#awaitShown(position);
  }

  onAnswer(response: ForwardedResponse): void {
    if (response.status === ERROR_KINDS['other-cluster'].status) {
      this.#fail(
        new ShiplogError(
          'no-primary',
          `nothing was written: a node of another cluster answers at ${this.primaryUrl}, ` +
            'where the primary was',
        ),
      );
      return;
    }
    if (
      response.status === ERROR_KINDS['not-primary'].status &&
      isShiplogError(errorFromProblem(response.status, response.body), 'not-primary')
    ) {
      if (this.#forwarding.end(this)) void this.#sendToNext(() => this.#listener.onAnswer(response));
      return;
    }
    this.#answer = response;
    // The response carries a log position. Delay the response until this replica has caught up to that
    // position. Delay refusals too: a failed condition, for example, shows the client the primary's state.
    // The client's next read from this replica must not return an older state.
    const position =
      response.status < 500 ? parsePosition(response.headers['shiplog-position'] ?? '') : undefined;
    if (position === undefined) this.onShown();
    else this.#awaitShown(position);
  }

  /**
   * Stops waiting for this write's answer, because the node that it was sent to is no longer the primary and
   * does not respond.
   */
  abandon(): void {
    const reason = new Error('it is silent, and this node has stopped following it');
    this.#isAbandoned = true;
    if (this.#channel === undefined) return this.#connection!.abort(reason);
    const mayHaveArrived = this.#channel.giveUp(this.#number);
    this.#onNoAnswer(new TransportError(reason.message, { mayHaveArrived }));
  }

  /**
   * Handles a forwarded write that got no answer. Normally the client gets an error. The write is resent to
   * the next primary only if both of these hold:
   * - It was sent to a former primary that has stopped responding, or a replica is about to take over.
   * - It certainly never arrived there, so it cannot be executed twice.
   */
  #onNoAnswer(error: unknown): void {
    if (!(error instanceof TransportError) || error.mayHaveArrived) return this.#fail(error);
    if (!this.#isAbandoned && !this.#forwarding.options.expectsFailover()) return this.#fail(error);
    const refuse = (): void => this.#listener.onFailed(this.#describe(error));
    if (this.#forwarding.end(this)) void this.#sendToNext(refuse);
  }

  /**
   * Waits until the next primary is known, and resends the write to it. Call this only if the write was not
   * executed.
   * @param refuse is called to answer the client if the wait times out.
   */
  async #sendToNext(refuse: () => void): Promise<void> {
    const forwarding = this.#forwarding;
    const listener = this.#listener;
    const route = await forwarding.options.routeAfter(this.primaryUrl, this.#epochId, this.sentMs);
    if (route?.kind === 'local') return listener.onAnswer('local');
    if (route?.kind !== 'forward') return refuse();
    forwarding.forward(route.primaryUrl, this.#write, this.#timeoutMs, listener);
  }

  #awaitShown(position: Position): void {
    this.awaited = position;
    this.#forwarding.options.awaited.add(this);
  }

  onShown(): void {
    if (!this.#forwarding.end(this)) return;
    if (this.#answer === 'put') this.#listener.onPut(this.awaited);
    else this.#listener.onAnswer(this.#answer!);
  }

  /**
   * Answers the client when the primary has responded, but this replica has failed to catch up with the log
   * position in that response.
   * - If the primary refused the write, the client gets that refusal unchanged.
   * - If the write succeeded, the client gets an error, because it cannot read its write from this replica.
   */
  onNeverShown(cause: Error): void {
    const answer = this.#answer!;
    if (answer === 'put') this.#fail(notShown(formatPosition(this.awaited), cause));
    else if (answer.status >= 300) {
      this.onShown();
    }
    // The write succeeded, so put its log position in the error. The exception is `ack=memory`: the primary
    // answers before it logs the write, so the `shiplog-position` header does not give this write's position.
    else {
      this.#fail(
        notShown(
          answer.headers['shiplog-ack'] === 'memory' ? undefined : answer.headers['shiplog-position'],
          cause,
        ),
      );
    }
  }

  onLate(): void {
    const reason = new Error(`no answer within ${this.#timeoutMs} ms`);
    if (this.#answer !== undefined) {
      this.#forwarding.options.awaited.delete(this);
      this.onNeverShown(reason);
    } else if (this.#channel !== undefined) {
      this.#fail(new TransportError(reason.message, { mayHaveArrived: this.#channel.giveUp(this.#number) }));
    } else {
      this.#connection!.abort(reason);
    }
  }

  #fail(error: unknown): void {
    if (this.#forwarding.end(this)) {
      this.#listener.onFailed(error instanceof TransportError ? this.#describe(error) : error);
    }
  }

  #describe(error: TransportError): ShiplogError {
    if (error.mayHaveArrived) {
      return new ShiplogError(
        'outcome-unknown',
        `the write was sent to ${this.primaryUrl}, but the answer did not come: ${messageOf(error)}; ` +
          'read the key to see',
        { cause: error },
      );
    }
    const { expectsFailover, ownUrl } = this.#forwarding.options;
    const advice = expectsFailover()
      ? 'no replica has taken over yet: try again, or run shiplog status'
      : `try again, or if the primary is gone for good, promote this replica: ${COMMANDS.promote} ${commandLine([ownUrl], {})}`;
    return new ShiplogError(
      'no-primary',
      `nothing was written: the primary ${this.primaryUrl} can't be reached (${error.message}); ${advice}`,
      { cause: error, retryAfterS: 1 },
    );
  }
}

/** Returns the headers that mark a request as forwarded by this node. */
function senderHeadersOf({ nodeId, clusterId }: ForwardingOptions): Record<string, string> {
  const cluster = clusterId();
  return { 'shiplog-forwarded': nodeId(), ...(cluster !== null && { 'shiplog-cluster': cluster }) };
}

/**
 * Builds the error for a write that succeeded on the primary but cannot be read from this replica.
 * @param position the write's log position. Undefined at `ack=memory`, where the write has no position yet.
 */
function notShown(position: string | undefined, cause: unknown): ShiplogError {
  const isLost = isShiplogError(cause, 'position-lost');
  if (position === undefined) {
    if (isLost) {
      return new ShiplogError(
        'position-lost',
        'the primary took the write, but a failover has lost it since',
        { cause },
      );
    }
    return new ShiplogError(
      'not-shown-yet',
      'the primary took the write, but this replica does not show the writes before it yet',
      { cause },
    );
  }
  const extra = { position };
  if (isLost) {
    return new ShiplogError(
      'position-lost',
      `the primary stored the write at ${position}, but a failover has lost it since`,
      { cause, extra },
    );
  }
  return new ShiplogError(
    'not-shown-yet',
    `the primary stored the write at ${position}, but this replica does not show it yet`,
    { cause, extra },
  );
}

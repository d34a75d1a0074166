/**
 * A client's write on its way from a replica to the primary:
 *
 *   http/ ─▶ Forwarding ─┬─▶ WriteChannel ══ POST /peer/writes ══▶ WriteIntake ─▶ http/ of the primary
 *                        └─▶ a request of its own: where the channel is not open, and for large bodies
 *
 * It is sent at most once, unless it is certain that nobody carries it out. Its answer comes when reads on
 * this node show it. It stops waiting for a primary that is silent and has been replaced: see
 * former-primaries.
 */
import { ERROR_KINDS, ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { COMMANDS } from '../../base/installation.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import type { Clock } from '../../env/time/clock.ts';
import { type Transport, TransportError, readBody } from '../../env/network/transport.ts';
import { SharedTimer } from '../../env/time/shared-timer.ts';
import type { AwaitedPositions, PositionWaiter } from '../../data/awaited-positions.ts';
import { FormerPrimaries } from './former-primaries.ts';
import type { ForwardListener, ForwardedResponse, ForwardedWrite, WriteRoute } from './forwarded-write.ts';
import { type ForwardedWriteListener, WriteChannel } from './write-channel.ts';

export interface ForwardingOptions {
  /** For requests that bear their client's credentials, never this node's. */
  readonly transport: Transport;
  /** For the channel, which bears this node's: each write in it has its client's. */
  readonly peerTransport: Transport;
  readonly clock: Clock;
  /** It changes where the data directory turns out to be a copy. */
  readonly nodeId: () => string;
  readonly clusterId: () => string | null;
  /** Of this replica, which could take the primary's place. */
  readonly ownUrl: string;
  readonly awaited: Pick<AwaitedPositions, 'add' | 'delete'>;
  /** Of the present epoch. */
  readonly epochId: () => string | undefined;
  /** Tells whether a new write would be forwarded to this URL. */
  readonly forwardsTo: (url: string) => boolean;
  /**
   * Where writes go once `formerUrl` is known not to be the primary of that epoch any more, to which one was
   * sent at `sentMs`; undefined where that is not heard in time.
   */
  readonly routeAfter: (
    formerUrl: string,
    epochId: string | undefined,
    sentMs: number,
  ) => Promise<WriteRoute | undefined>;
}

/** Between two attempts to open a channel, which may be refused at once. */
const CHANNEL_INTERVAL_MS = 1_000;

export class Forwarding {
  readonly options: ForwardingOptions;
  /** To the present primary. */
  #channel: WriteChannel | undefined;
  /** Those to former ones finish what is under way. */
  readonly #channels = new Set<WriteChannel>();
  #openedMs = Number.NEGATIVE_INFINITY;
  /** Not answered yet. */
  readonly #underWay = new Set<WriteInFlight>();
  readonly #timer: SharedTimer<WriteInFlight>;
  readonly #formerPrimaries: FormerPrimaries;

  constructor(options: ForwardingOptions) {
    this.options = options;
    this.#timer = new SharedTimer(
      options.clock,
      () => this.#underWay,
      (late) => late.forEach((write) => write.onLate()),
    );
    this.#formerPrimaries = new FormerPrimaries({
      clock: options.clock,
      transport: options.peerTransport,
      awaitedUrls: () => new Set(this.#unanswered().map((write) => write.primaryUrl)),
      forwardsTo: options.forwardsTo,
      onSilent: (url) => {
        for (const write of this.#unanswered()) if (write.primaryUrl === url) write.abandon();
      },
    });
  }

  forward(primaryUrl: string, write: ForwardedWrite, timeoutMs: number, listener: ForwardListener): void {
    const forwarded = new WriteInFlight(this, primaryUrl, write, timeoutMs, listener);
    this.#underWay.add(forwarded);
    this.#timer.watch(forwarded.deadlineMs);
    this.#formerPrimaries.watch();
    const channel = this.#channelTo(primaryUrl);
    if (channel?.takes(write) === true) forwarded.sendOver(channel);
    else forwarded.sendAlone();
  }

  /** @returns false where it had ended before. */
  end(write: WriteInFlight): boolean {
    return this.#underWay.delete(write);
  }

  #unanswered(): readonly WriteInFlight[] {
    return [...this.#underWay].filter((write) => !write.isAnswered);
  }

  /** Opens one where there is none; this write does not wait for it. */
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

/** One write, until its client can be answered. */
class WriteInFlight implements ForwardedWriteListener, PositionWaiter {
  readonly primaryUrl: string;
  readonly deadlineMs: number;
  awaited!: Position;
  readonly #forwarding: Forwarding;
  readonly #write: ForwardedWrite;
  readonly #timeoutMs: number;
  readonly #listener: ForwardListener;
  readonly #sentMs: number;
  readonly #epochId: string | undefined;
  /** What the primary has said; of a put, `awaited` says it all. */
  #answer: ForwardedResponse | 'put' | undefined;
  #connection: AbortController | undefined;
  #channel: WriteChannel | undefined;
  /** In the channel. */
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
    this.#sentMs = forwarding.options.clock.monotonicMs();
    this.#epochId = forwarding.options.epochId();
    this.deadlineMs = this.#sentMs + timeoutMs;
  }

  /** An answered write may still wait until this node shows it. */
  get isAnswered(): boolean {
    return this.#answer !== undefined;
  }

  sendOver(channel: WriteChannel): void {
    this.#channel = channel;
    this.#number = channel.send(this.#write, this.#timeoutMs, this);
  }

  sendAlone(): void {
    const { transport, nodeId, clusterId } = this.#forwarding.options;
    const { method, target, headers, body } = this.#write;
    this.#channel = undefined;
    this.#connection = new AbortController();
    const cluster = clusterId();
    transport
      .request(this.primaryUrl, {
        method,
        target,
        ...(body !== undefined && { body }),
        headers: {
          ...headers,
          'shiplog-forwarded': nodeId(),
          ...(cluster !== null && { 'shiplog-cluster': cluster }),
        },
        signal: this.#connection.signal,
      })
      // The largest true answer is that to a full batch: 4,096 positions.
      .then(async (response) => ({
        status: response.status,
        headers: response.headers,
        body: await readBody(response.body, LIMITS.controlPayloadBytesMax),
      }))
      .then(
        (response) => this.onAnswer(response),
        (error: unknown) => this.#onNoAnswer(error),
      );
  }

  onLost(error: TransportError): void {
    if (error.mayHaveArrived) this.#fail(error);
    else this.sendAlone();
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
    // Also a refusal tells of the primary's state, which the client may then look for here.
    const position =
      response.status < 500 ? parsePosition(response.headers['shiplog-position'] ?? '') : undefined;
    if (position === undefined) this.onShown();
    else this.#awaitShown(position);
  }

  /** Stops waiting for a silent node that is not the primary any more. */
  abandon(): void {
    const reason = new Error('it is silent, and this node has stopped following it');
    this.#isAbandoned = true;
    if (this.#channel === undefined) return this.#connection!.abort(reason);
    const mayHaveArrived = this.#channel.giveUp(this.#number);
    this.#onNoAnswer(new TransportError(reason.message, { mayHaveArrived }));
  }

  /** An abandoned write goes to the next primary only if it is certain that it never arrived. */
  #onNoAnswer(error: unknown): void {
    const mayResend = this.#isAbandoned && error instanceof TransportError && !error.mayHaveArrived;
    if (!mayResend) return this.#fail(error);
    const refuse = (): void => this.#listener.onFailed(this.#describe(error));
    if (this.#forwarding.end(this)) void this.#sendToNext(refuse);
  }

  /**
   * Nothing was written, and this node is about to know the next primary.
   * @param refuse answers the client if no next primary is known in time.
   */
  async #sendToNext(refuse: () => void): Promise<void> {
    const forwarding = this.#forwarding;
    const listener = this.#listener;
    const route = await forwarding.options.routeAfter(this.primaryUrl, this.#epochId, this.#sentMs);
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

  /** What the primary said is true all the same; but of a write it is not all that the client asked for. */
  onNeverShown(cause: Error): void {
    const answer = this.#answer!;
    if (answer === 'put') this.#fail(notShown(formatPosition(this.awaited), cause));
    else if (answer.status >= 300) {
      this.onShown();
    }
    // Of a write that has no position yet there is only what the primary showed when it took it.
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
    return new ShiplogError(
      'no-primary',
      `nothing was written: the primary ${this.primaryUrl} can't be reached (${error.message}); ` +
        'try again, or if the primary is gone for good, promote this replica: ' +
        `${COMMANDS.promote} ${this.#forwarding.options.ownUrl}`,
      { cause: error, retryAfterS: 1 },
    );
  }
}

/** @param position of the write; undefined where it has none yet */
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

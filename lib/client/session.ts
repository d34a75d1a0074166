/**
 * Sends calls, and remembers the latest position in their responses. Every read asks for at least that
 * position, so a client never sees its data go back in time.
 */
import { parsePosition } from '../protocol/position.ts';
import { CodedError } from '../base/coded-error.ts';
import type { CallOptions, ReadCallOptions } from './call-types.ts';
import { type Call, type CallRequest, atLevel, resultOf } from './calls/calls.ts';
import { PositionLost } from './errors.ts';
import type { Nodes } from './nodes.ts';
import type { OrderedKeys } from './queues/write-order.ts';
import type { ResponseHeaders } from './request/channel.ts';
import { jsonLines } from './request/json-lines.ts';
import { epochOf } from './routing/cluster-identity.ts';
import { type Deadline, withDeadline } from './time/deadline.ts';

/** With these statuses, a response's position tells which state of the data the call has seen. */
const STATUSES_WITH_POSITION: ReadonlySet<number> = new Set([200, 404, 412]);
/** A streamed line may hold the largest value, with each byte escaped as six characters. */
const LINE_LENGTH_MAX = 128 * 1024 * 1024;

/**
 * Compares two positions of one cluster. The result is negative if `one` is earlier, 0 if they are equal, and
 * positive if `one` is later.
 * @throws ShiplogError `bad-request` if an argument is not a position.
 */
export function comparePositions(one: string, other: string): number {
  const [first, second] = [parsePosition(one), parsePosition(other)];
  if (first === undefined || second === undefined) {
    throw new CodedError('bad-request', `got ${first ? other : one}, expected a position`);
  }
  return first.epochNumber - second.epochNumber || first.lsn - second.lsn;
}

/** A response that streams JSON lines. */
export interface LineStream<Line> {
  /** The URL of the node that sends the lines. */
  readonly url: string;
  readonly headers: ResponseHeaders;
  readonly lines: AsyncGenerator<Line, void>;
}

export class Session {
  readonly nodes: Nodes;
  position: string | undefined;
  /**
   * The last position that this session saw before the primary changed. A failover may have discarded it. The
   * next read checks that, and fails with PositionLost if the position is gone. Writes do not check.
   */
  #former: string | undefined;
  /**
   * The latest position that the session has ignored because it sorts before `position` and has another epoch.
   * It may come from a new cluster at the same URLs. Once that is confirmed, it replaces `position`, so that the
   * session still reads its own writes to the new cluster.
   */
  #ignoredPosition: string | undefined;

  constructor(nodes: Nodes) {
    this.nodes = nodes;
  }

  /**
   * Makes later reads show at least `position`.
   * @throws ShiplogError `bad-request` if the text is not a position.
   */
  note(position: string | null | undefined): void {
    const known = this.position;
    if (position == null || position === known || comparePositions(position, known ?? position) < 0) return;
    // `parseInt` reads the epoch number. In a new epoch, another node may be the primary.
    if (known && parseInt(known, 10) !== parseInt(position, 10)) {
      this.nodes.findPrimary();
      this.#former ??= known;
    }
    this.position = position;
  }

  /** Works like `note`, for a position that the node at `url` has just sent. */
  noteFrom(url: string, position: string | null | undefined): void {
    if (position == null) return;
    this.note(position);
    this.nodes.identity.learn(position, url);
    if (position === this.position || epochOf(position) === epochOf(this.position!)) return;
    if (!isAtOrAfter(this.#ignoredPosition, position)) this.#ignoredPosition = position;
    this.nodes.identity.isInDoubt = true;
  }

  /** Runs `work` within the timeout and the signal of a call. */
  async within<Result>(options: CallOptions, work: (deadline: Deadline) => Promise<Result>): Promise<Result> {
    return withDeadline(this.nodes.timeoutMsOf(options), options.signal, work);
  }

  /** Sends a call that has a deadline of its own. */
  run<Result>(call: Call<Result>, options: ReadCallOptions): Promise<Result> {
    return this.within(options, (deadline) => this.send(atLevel(call, options.read), deadline));
  }

  /** Runs `send` after the program's earlier writes of these keys, and before its later ones. */
  inOrder<Result>(keys: OrderedKeys, deadline: Deadline, send: () => Promise<Result>): Promise<Result> {
    return this.nodes.writeOrder?.run(keys, deadline, send) ?? send();
  }

  /** Sends a call within an existing deadline. */
  send<Result>(call: Call<Result>, deadline: Deadline): Promise<Result> {
    if (this.#former === undefined || call.isWrite) return this.#send(call, deadline, this.position);
    return this.#send(call, deadline, this.#former).then(
      () => {
        this.#former = undefined;
        return this.send(call, deadline);
      },
      async (error: unknown) => {
        // A restore may have discarded the latest position too. A second read finds that out, so that the
        // program gets one error for both. Whatever that read meets, the first error is the one to report.
        if (error instanceof PositionLost) await this.#send(call, deadline, this.position).catch(() => {});
        throw error;
      },
    );
  }

  /**
   * Sends a request and returns the JSON lines of its streamed response. The timeout in `options` ends when
   * the response begins. The signal also ends the stream.
   * @param idleMs returns how long the node may send nothing while the caller is waiting. After that time,
   * the stream fails.
   * @param min the earliest position at which the node may begin the response.
   */
  lines<Line>(
    request: CallRequest,
    options: CallOptions,
    idleMs: (headers: ResponseHeaders) => number,
    min?: string,
  ): Promise<LineStream<Line>> {
    const opening = this.within(options, (deadline) =>
      this.nodes.send({ ...request, isStreamed: true }, deadline, min, async (exchange) => {
        if (exchange.status !== 200) throw await exchange.refusal();
        const { url, headers } = exchange;
        const chunks = exchange.chunks(() => idleMs(headers));
        return { url, headers, lines: jsonLines(chunks, LINE_LENGTH_MAX) as AsyncGenerator<Line, void> };
      }),
    );
    return opening.catch(this.#fail);
  }

  #send<Result>(call: Call<Result>, deadline: Deadline, min: string | undefined): Promise<Result> {
    const sending = this.nodes.send(call, deadline, min, (exchange) => {
      const { status, url, headers } = exchange;
      if (STATUSES_WITH_POSITION.has(status)) this.noteFrom(url, headers.get('shiplog-position'));
      return resultOf(call, exchange);
    });
    return sending.catch(this.#fail);
  }

  /**
   * Rethrows an error. The session first forgets a lost position, or every later read would ask for it, and
   * fail.
   */
  readonly #fail = (error: unknown): never => {
    if (!(error instanceof PositionLost)) throw error;
    const { position: lost, isForeign } = error.extra;
    if (isAtOrAfter(this.position, lost)) {
      this.position = isForeign === true ? this.#ignoredPosition : undefined;
      this.#ignoredPosition = undefined;
      this.nodes.facts.forget();
      if (isForeign === true) this.nodes.findPrimary();
    }
    if (isAtOrAfter(this.#former, lost)) this.#former = undefined;
    throw error;
  };
}

/** Returns true if `position` is the position `other`, or follows it in the same epoch. */
function isAtOrAfter(position: string | undefined, other: unknown): boolean {
  if (position === undefined || typeof other !== 'string') return false;
  return epochOf(position) === epochOf(other) && comparePositions(position, other) >= 0;
}

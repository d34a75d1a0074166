/** Parses one write, and then executes, forwards or redirects it. Most writes start without a promise. */
import { assert } from '../../base/errors.ts';
import type {
  ForwardListener,
  ForwardedResponse,
  WriteRoute,
} from '../../cluster/forwarding/forwarded-write.ts';
import type { PlainSet, PlainSetListener, WriteResult } from '../../services/write-api.ts';
import type { WriteService } from '../../services/write-service.ts';
import { sleep } from '../../env/time/clock.ts';
import type { EpochHistory } from '../../protocol/epoch-history.ts';
import { type ByteRange, textOf } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';
import type { AliasedRequest } from '../../protocol/requested-operation.ts';
import { type DataAnswer, putAnswer, withReplay, writtenAnswer } from '../answer/data-answer.ts';
import type { BodyBounds } from '../request/body-bounds.ts';
import { type RequestContent, idempotentRequestOf } from '../request/idempotency-key.ts';
import type { CallContext, DataRequest } from './data-request.ts';
import { forwardedWriteOf, relayedAnswer } from './forwarded-write.ts';
import { untilShown } from './until-shown.ts';
import { checkForwarded, redirectTo, routeAtOnce, routeOfWrite } from './write-route.ts';

/**
 * Parses a write request. A replica also parses the request, so that it never forwards an invalid write.
 * @param body is undefined if the call takes no body.
 * @throws ShiplogError if the request is invalid.
 */
export type ParseWrite = (call: WriteCall, body: ByteRange | undefined) => ParsedWrite;

/**
 * A `/set` without a condition or an idempotency key is just its bytes. Any other write is a function that executes
 * it and may hash the request, which a forwarding replica saves.
 */
export type ParsedWrite = PlainSet | ((writes: WriteService) => void);

/** A batch that is slow to parse is slow to execute too. It pauses in between, so that other requests get their answers. */
const SLOW_PARSE_MS = 40;
const PAUSE_MS = 10;
/** Nobody waits for a cancellation. If it fails, the cancelled request times out on the primary. */
const IGNORE_OUTCOME: ForwardListener = { onPut: () => {}, onAnswer: () => {}, onFailed: () => {} };

export class WriteCall implements PlainSetListener, ForwardListener {
  readonly request: DataRequest;
  /**
   * The parser sets this for a long poll. It returns the body of a request that cancels the poll. A forwarding replica
   * sends that request if its client disconnects, because the primary can't see the client's connection.
   */
  cancellation: (() => Uint8Array) | undefined;
  readonly #calls: CallContext;
  #stopWatchingClient: (() => void) | undefined;
  #parsed!: ParsedWrite;

  constructor(request: DataRequest, calls: CallContext) {
    this.request = request;
    this.#calls = calls;
  }

  /**
   * Starts the write.
   * @param bounds the size limit for the request body, or undefined if the route takes no body.
   * @throws ShiplogError if the write is refused at once.
   */
  begin(parse: ParseWrite, bounds?: BodyBounds): void {
    const { request } = this;
    const { head, requester, call } = request;
    if (call.path.endsWith('/')) this.noteKey(request.key);
    const route =
      requester.readBody === undefined && head.parameters.min === undefined
        ? routeAtOnce(this.#calls.node)
        : undefined;
    if (route?.kind !== 'local') request.keep();
    if (route === undefined || route.kind === 'redirect') {
      return void this.#beginAsync(parse, bounds).catch((error: unknown) => this.onFailed(error));
    }
    checkForwarded(head, route, this.#calls.node);
    const body = bounds && (request.body(bounds) as ByteRange);
    this.#parsed = parse(this, body);
    this.#dispatch(route, body);
    // The primary lets the connection's next write start, unless this one may be in the lock table. A replica
    // forwards one at a time, because a broken link could reorder them.
    request.isQueued =
      route.kind === 'local' && call.mayQueue?.(head) === true && !this.#calls.node.writes.holdsWrites;
  }

  /** Starts a write that has to wait for its body, for a new primary or for `min`. */
  async #beginAsync(parse: ParseWrite, bounds: BodyBounds | undefined): Promise<void> {
    const { request } = this;
    const { node, clock } = this.#calls;
    // Route the write before reading its body, so that a refusal or redirect spares the client the upload.
    const before = bounds && (await routeOfWrite(request, node));
    if (before?.kind === 'redirect') return this.#dispatch(before, undefined);
    const body = bounds && (await request.body(bounds));
    const parseStartMs = clock.monotonicMs();
    this.#parsed = parse(this, body);
    if (clock.monotonicMs() - parseStartMs > SLOW_PARSE_MS) await sleep(clock, PAUSE_MS);
    await untilShown(request, node, request.head.parameters);
    this.#dispatch(await routeOfWrite(request, node), body);
  }

  #dispatch(route: WriteRoute, body: ByteRange | undefined): void {
    const { request } = this;
    const { node } = this.#calls;
    if (route.kind === 'local') this.#execute();
    else if (route.kind === 'forward') {
      request.forwardedMs = this.#calls.clock.monotonicMs();
      const write = forwardedWriteOf(request, body);
      const { cancellation } = this;
      if (cancellation !== undefined) {
        this.#stopWatchingClient = request.requester.onGone(() =>
          node.routing.forward(route.primaryUrl, { ...write, body: cancellation() }, IGNORE_OUTCOME),
        );
      }
      node.routing.forward(route.primaryUrl, write, this, request.head.parameters.durability);
    } else {
      this.respond(redirectTo(route.primaryUrl, request.target, node));
    }
  }

  #execute(): void {
    const parsed = this.#parsed;
    const { writes } = this.#calls.node;
    if (typeof parsed === 'function') parsed(writes);
    else writes.execute(parsed);
  }

  /** Returns what identifies this write across retries, or undefined if it has no idempotency key. */
  idempotentRequestOf(
    content: RequestContent,
    idempotencyKey = this.request.idempotencyKey,
  ): AliasedRequest | undefined {
    const { head, grant } = this.request;
    if (idempotencyKey === undefined) return undefined;
    return idempotentRequestOf(idempotencyKey, head, content, grant.namespace);
  }

  /** Counts a key of this write. The first one is copied, because the next request may overwrite its bytes. */
  noteKey(key: string | ByteRange): void {
    this.request.firstKey ??= typeof key === 'string' ? key : textOf(key);
    this.#calls.noteKey(this.request, key);
  }

  visiblePosition(): Position {
    return this.#calls.node.reads.visiblePosition();
  }

  respond(answer: DataAnswer): void {
    this.#stopWatchingClient?.();
    this.#calls.respond(this.request, answer);
  }

  onFailed(error: unknown): void {
    this.#stopWatchingClient?.();
    this.#calls.fail(this.request, error);
  }

  onSynced(lsn: number, history: EpochHistory, isReplayed?: true): void {
    const position = history.positionOf(lsn);
    if (isReplayed) this.onResult({ outcome: 'written', position, ack: 'local', isReplayed });
    else this.onPut(position);
  }

  onResult(result: WriteResult): void {
    assert(result.outcome === 'written', 'a put without a condition is written');
    this.respond(withReplay(writtenAnswer(result, true, this.visiblePosition()), result));
  }

  onPut(position: Position): void {
    this.respond(putAnswer(position));
  }

  onAnswer(answer: ForwardedResponse | 'local'): void {
    if (answer === 'local') this.#execute();
    else this.respond(relayedAnswer(answer, this.visiblePosition()));
  }
}

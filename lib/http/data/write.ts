/**
 * The way of every write: it is read, then carried out here, passed on to the primary, or its client is sent
 * there. Nearly all take that way in one turn, without a promise.
 */
import type { EpochHistory } from '../../protocol/epoch-history.ts';
import { assert } from '../../base/errors.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';
import type {
  ForwardListener,
  ForwardedResponse,
  WriteRoute,
} from '../../cluster/forwarding/forwarded-write.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { WriteListener, WriteResult } from '../../data/write-api.ts';
import { type DataAnswer, putAnswer, writtenAnswer } from '../answer/data-answer.ts';
import type { DataCalls } from './data-calls.ts';
import type { BodyBounds, DataRequest } from './data-request.ts';
import { forwardedWriteOf, relayedAnswer } from './forwarded-write.ts';
import { untilShown } from './until-shown.ts';
import { checkForwarded, redirectTo, routeAtOnce, routeOfWrite } from './write-route.ts';

/** Carries a write out on this node, and has `write` told what became of it. Does not throw. */
export type CarryOut = (node: NodeApi, write: Write) => void;
/**
 * Also on a replica, which passes on nothing that makes no sense.
 * @param body undefined where the call takes none.
 * @throws ShiplogError
 */
export type ReadWrite = (request: DataRequest, body: ByteRange | undefined) => CarryOut;

export class Write implements WriteListener, ForwardListener {
  readonly #request: DataRequest;
  readonly #calls: DataCalls;
  #carryOut!: CarryOut;

  constructor(request: DataRequest, calls: DataCalls) {
    this.#request = request;
    this.#calls = calls;
  }

  /**
   * @param bounds undefined where the call takes no body.
   * @throws ShiplogError where it is refused at once.
   */
  begin(read: ReadWrite, bounds?: BodyBounds): void {
    const request = this.#request;
    const { head, requester, call } = request;
    const route =
      requester.readBody === undefined && head.writing.min === undefined
        ? routeAtOnce(this.#calls.node)
        : undefined;
    if (route?.kind !== 'local') request.keep();
    if (route === undefined || route.kind === 'redirect') {
      return void this.#inSteps(read, bounds).catch((error: unknown) => this.onFailed(error));
    }
    checkForwarded(head, route, this.#calls.node);
    const body = bounds && (request.body(bounds) as ByteRange);
    this.#carryOut = read(request, body);
    // Not those that are passed on: where the way to the primary breaks, they could change places.
    request.isQueued = route.kind === 'local' && call.mayQueue?.(head) === true;
    this.#follow(route, body);
  }

  async #inSteps(read: ReadWrite, bounds: BodyBounds | undefined): Promise<void> {
    const request = this.#request;
    const { node } = this.#calls;
    // A node that can't take a write says so before the upload.
    const before = bounds && (await routeOfWrite(request, node));
    if (before?.kind === 'redirect') return this.#follow(before, undefined);
    const body = bounds && (await request.body(bounds));
    this.#carryOut = read(request, body);
    await untilShown(request, node, request.head.writing);
    this.#follow(await routeOfWrite(request, node), body);
  }

  #follow(route: WriteRoute, body: ByteRange | undefined): void {
    const request = this.#request;
    const { node } = this.#calls;
    if (route.kind === 'local') this.#carryOut(node, this);
    else if (route.kind === 'forward') {
      node.forward(route.primaryUrl, forwardedWriteOf(request, body), this, request.head.writing.durability);
    } else {
      this.tell(redirectTo(route.primaryUrl, request.target, node));
    }
  }

  tell(answer: DataAnswer): void {
    this.#calls.tell(this.#request, answer);
  }

  onFailed(error: unknown): void {
    this.#calls.fail(this.#request, error);
  }

  onWritten(lsn: number, history: EpochHistory): void {
    this.onPut(history.positionOf(lsn));
  }

  onPut(position: Position): void {
    this.tell(putAnswer(position));
  }

  onOther(result: WriteResult): void {
    assert(result.outcome === 'written', 'a put without a condition is written');
    this.tell(writtenAnswer(result, true, this.#calls.node.visiblePosition()));
  }

  onAnswer(answer: ForwardedResponse | 'local'): void {
    const { node } = this.#calls;
    if (answer === 'local') this.#carryOut(node, this);
    else this.tell(relayedAnswer(answer, node.visiblePosition()));
  }
}

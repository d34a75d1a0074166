/**
 * Executes requests that read or write keys ("data calls"). The code in this folder uses neither Koa nor
 * sockets: requests and responses are plain objects.
 *
 *   node:http ─▶ Koa ─▶ routes/data ─┐               ┌─▶ get, mget, keys ─▶ node.reads
 *                                    ├─▶ DataCalls ──┤
 *   socket ─▶ fast-connection ───────┘               └─▶ set, touch, del, incr, batch ─▶ write-call
 *
 * On the primary, write-call.ts executes the write. On a replica, it forwards the write to the primary.
 */
import { BodyBudget } from '../../base/body-budget.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { BulkHistogram, Metrics } from '../../env/observe/metrics.ts';
import type { Clock } from '../../env/time/clock.ts';
import { PacedClock } from '../../env/time/paced-clock.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { refuseLimited } from '../access/prefix-rules.ts';
import { type DataAnswer, problemAnswer, withStamp } from '../answer/data-answer.ts';
import { logIfInternal } from '../answer/problem.ts';
import { stepStamp } from '../answer/step-stamp.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import { batchCall } from './batch.ts';
import type { CallAccounting } from './call-accounting.ts';
import type { CallContext, DataCall, DataNode, DataRequest } from './data-request.ts';
import { DEL } from './del.ts';
import { GET } from './get.ts';
import { INCR } from './incr.ts';
import { KEYS } from './keys.ts';
import { MGET } from './mget.ts';
import { SET } from './set.ts';
import { TOUCH } from './touch.ts';
import type { ParseWrite } from './write-call.ts';
import { routeAtOnce } from './write-route.ts';

const WARNING_INTERVAL_MS = 60_000;

/** What a node's extension adds to the data calls. */
export interface CallExtension {
  readonly calls: readonly DataCall[];
  /** Parses the body of `/batch`, with the fields that the extension adds to it. */
  readonly parseBatch: ParseWrite;
}

export function dataCalls(extension?: CallExtension): readonly DataCall[] {
  return [
    GET,
    SET,
    DEL,
    TOUCH,
    INCR,
    MGET,
    KEYS,
    batchCall(extension?.parseBatch),
    ...(extension?.calls ?? []),
  ];
}

export interface DataCallsOptions {
  readonly node: DataNode;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly requestBodies: BodyBudget;
  readonly extension?: CallExtension | undefined;
  readonly accounting?: CallAccounting;
  readonly metrics?: Pick<Metrics, 'callSeconds'>;
  /** The memory budget for large responses (64 KiB or more) that are not sent yet. Default: 256 MiB. */
  readonly largeAnswers?: BodyBudget;
}

export class DataCalls implements CallContext {
  readonly all: readonly DataCall[];
  readonly node: DataNode;
  readonly clock: PacedClock;
  readonly largeAnswers: BodyBudget;
  readonly warnings: RequestWarnings;
  readonly #logger: Logger;
  readonly #accounting: CallAccounting | undefined;
  readonly #seconds: ReadonlyMap<DataCall, BulkHistogram | undefined>;
  readonly #writeBodies: BodyBudget;
  readonly #readBodies = new BodyBudget(LIMITS.readRequestBodiesBytesMax);
  /** Counts the requests that the running `executeAll` call has answered. Undefined outside such a call. */
  #answeredTogether: number | undefined;
  /** The last request that `executeAll` has answered stands for its group in the log of slow calls. */
  #lastRequest: DataRequest | undefined;
  #lastAnswer: DataAnswer | undefined;

  constructor(options: DataCallsOptions) {
    this.all = dataCalls(options.extension);
    this.node = options.node;
    this.clock = new PacedClock(options.clock);
    this.largeAnswers = options.largeAnswers ?? new BodyBudget(LIMITS.requestBodiesBytesMax);
    this.warnings = new RequestWarnings(options.clock, options.logger);
    this.#accounting = options.accounting;
    this.#logger = options.logger;
    this.#seconds = new Map(
      this.all.map((call) => [call, options.metrics?.callSeconds(call.path.replaceAll('/', ''))]),
    );
    this.#writeBodies = options.requestBodies;
  }

  /** The caller must reserve each body's size in this budget, until the request is answered. */
  budgetOf({ bodies }: Pick<DataCall, 'bodies'>): BodyBudget {
    return bodies === 'of reads' ? this.#readBodies : this.#writeBodies;
  }

  /** Returns whether the request may overlap earlier writes: only a plain set that this node executes may. */
  mayQueue(request: DataRequest): boolean {
    return this.takesBody(request) && request.call.mayQueue?.(request.head) === true;
  }

  /**
   * Returns whether the body is worth receiving. It is not if the head is invalid, the token does not cover the
   * key, or the request is a write that this node would not execute right now.
   */
  takesBody(request: DataRequest): boolean {
    try {
      admit(request);
    } catch {
      return false;
    }
    return request.call.bodies !== 'of writes' || routeAtOnce(this.node)?.kind === 'local';
  }

  /**
   * Executes a request. The requester's `onAnswer` is called exactly once, now or later, even on an error.
   */
  execute(request: DataRequest, beganMs = this.clock.monotonicMs()): void {
    request.beganMs = beganMs;
    let answering;
    try {
      admit(request);
      answering = request.call.answer(request, this);
    } catch (error) {
      return this.fail(request, error);
    }
    if (!(answering instanceof Promise)) return answering && this.respond(request, answering);
    answering.then(
      (answer) => this.respond(request, answer),
      (error: unknown) => this.fail(request, error),
    );
  }

  /** Executes requests for one route. All that are answered at once count with the latency of the whole group. */
  executeAll(requests: readonly DataRequest[]): void {
    const beganMs = this.clock.monotonicMs();
    this.#answeredTogether = 0;
    for (const request of requests) this.execute(request, beganMs);
    const nowMs = this.clock.monotonicMs();
    this.#observe(requests[0]!, this.#answeredTogether, nowMs);
    if (this.#lastRequest !== undefined) {
      this.#accounting?.noteDuration(this.#lastRequest, this.#lastAnswer, nowMs);
    }
    this.#lastRequest = this.#lastAnswer = undefined;
    this.#answeredTogether = undefined;
  }

  noteKey(request: DataRequest, key: string | ByteRange): void {
    this.#accounting?.noteKey(request, key);
  }

  prefetch(request: DataRequest, keys: readonly string[]): Promise<void> | undefined {
    const prefetching = this.node.reads.hotReads()?.prefetchFromDisk(keys);
    if (prefetching === undefined) return undefined;
    const beganMs = this.clock.monotonicMs();
    return prefetching.then(() => void (request.diskMs = this.clock.monotonicMs() - beganMs));
  }

  respond(request: DataRequest, answer: DataAnswer): void {
    const stamp = stepStamp(request, this.node.step);
    this.#end(request, stamp === undefined ? answer : withStamp(answer, stamp));
  }

  fail(request: DataRequest, error: unknown): void {
    if (error instanceof ClientGoneError) return this.#end(request, undefined);
    logIfInternal(this.#logger, request.head, error);
    request.isVerified = false;
    this.respond(request, problemAnswer(error, this.node.reads.visiblePosition()));
  }

  #end(request: DataRequest, answer: DataAnswer | undefined): void {
    if (this.#answeredTogether === undefined) {
      const nowMs = this.clock.monotonicMs();
      this.#observe(request, 1, nowMs);
      this.#accounting?.noteAnswer(request, answer, nowMs);
      this.#accounting?.noteDuration(request, answer, nowMs);
    } else {
      this.#answeredTogether += 1;
      this.#accounting?.noteAnswer(request, answer, request.beganMs);
      this.#lastRequest = request;
      this.#lastAnswer = answer;
    }
    request.requester.onAnswer(request, answer);
  }

  #observe({ call, beganMs }: DataRequest, count: number, nowMs: number): void {
    this.#seconds.get(call)?.observe((nowMs - beganMs) / 1_000, count);
  }
}

/**
 * Checks everything in a request but its body.
 * @throws ShiplogError
 */
function admit(request: DataRequest): void {
  if (request.grant.isLimited) (request.call.prefixRule ?? refuseLimited)(request.grant, request);
  request.call.admit?.(request);
}

/** Logs the warnings that clients get in the header `Shiplog-Warning`, at most one a minute for each route. */
class RequestWarnings {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #loggedMs = new Map<string, number>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  log(route: string, warning: string, token: string | undefined, client: string | null | undefined): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - (this.#loggedMs.get(route) ?? -Infinity) < WARNING_INTERVAL_MS) return;
    this.#loggedMs.set(route, nowMs);
    this.#logger.warn('a request may not do what its client expects', { route, warning, token, client });
  }
}

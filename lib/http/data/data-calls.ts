/**
 * What data calls mean. A request comes in as plain data, an answer goes out: nothing here knows of Koa or of sockets.
 *
 *   node:http ─▶ Koa ─▶ routes/data ─┐                  ┌─▶ get, mget, keys ─▶ node
 *                                    ├─▶ DataCalls ─────┤
 *   socket ─▶ fast-connection ───────┘                  └─▶ set, touch, del, incr, batch ─▶ node, or on to the primary
 */
import { isShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/clock.ts';
import type { NodeApi, StepDoubt } from '../../node/node-api.ts';
import type { Logger } from '../../observe/logger.ts';
import type { Histogram, Metrics } from '../../observe/metrics.ts';
import { type DataAnswer, KeyAnswer, doubtfulAnswer, problemAnswer } from '../answer/data-answer.ts';
import { logFailure } from '../answer/failure-log.ts';
import { SpareMemory } from '../answer/spare-memory.ts';
import { PacedClock } from '../../env/paced-clock.ts';
import { BodyBudget } from '../../base/body-budget.ts';
import { COUNTING_PARAMETERS } from '../request/counting.ts';
import { checkIdempotencyKey } from '../request/repeatable-request.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import type { RequestHead } from '../request/request-head.ts';
import { batch } from './batch.ts';
import type { DataMethod, DataRequest } from './data-request.ts';
import { del } from './del.ts';
import { get } from './get.ts';
import { admitIncrement, incr } from './incr.ts';
import { KEYS_PARAMETERS, keys } from './keys.ts';
import { mget } from './mget.ts';
import { PendingPut } from './pending-put.ts';
import { isPlainSet, set } from './set.ts';
import { admitTouch, touch } from './touch.ts';
import { takesWrites } from './write-route.ts';
import { admitWrite } from './write.ts';

/** What a call comes to: at once, promised, or told, which costs less than a promise: so nearly all writes are answered. */
export type Answering = DataAnswer | Promise<DataAnswer> | PendingPut;

/** Who has brought a request that could not be answered at once. */
export interface AnswerListener<Request> {
  /** @param answer undefined where nobody is left to read it */
  onAnswer(request: Request, answer: DataAnswer | undefined): void;
}

export interface DataContext {
  readonly node: NodeApi;
  readonly clock: PacedClock;
  /** Memory for answers of 64 KiB and more that are on their way. */
  readonly largeAnswers: BodyBudget;
  readonly spareMemory: SpareMemory;
}

export interface DataCall {
  /** What follows a last slash is the key. */
  readonly route: string;
  /** GET stands for HEAD, too. */
  readonly methods: readonly DataMethod[];
  /** Whose bodies share a budget. Whoever only reads must not be able to keep writes out. */
  readonly bodies: 'none' | 'of writes' | 'of reads';
  readonly isRead?: true;
  readonly answer: (request: DataRequest, context: DataContext) => Answering;
  /** Judges all but the body. @throws ShiplogError as `answer` would. */
  readonly admit: (request: DataRequest) => unknown;
  /** Those that only this call has. */
  readonly parameters?: readonly string[];
  /** See `DataRequest.isQueued`. */
  readonly mayQueue?: (head: RequestHead, node: NodeApi) => boolean;
}

export const DATA_CALLS: readonly DataCall[] = [
  { route: '/get/', methods: ['GET'], bodies: 'none', isRead: true, admit: () => {}, answer: get },
  { route: '/set/', methods: ['POST', 'PUT'], bodies: 'of writes', admit: admitWrite, answer: set, parameters: ['ttl'], mayQueue: isPlainSet },
  { route: '/del/', methods: ['DELETE'], bodies: 'none', admit: admitWrite, answer: del },
  { route: '/touch/', methods: ['POST'], bodies: 'none', admit: admitTouch, answer: touch, parameters: ['ttl'] },
  { route: '/incr/', methods: ['POST'], bodies: 'none', admit: admitIncrement, answer: incr, parameters: COUNTING_PARAMETERS },
  { route: '/mget', methods: ['POST'], bodies: 'of reads', isRead: true, admit: ({ head }) => [head.reading, head.bodyKind], answer: mget },
  { route: '/keys', methods: ['GET'], bodies: 'none', isRead: true, admit: () => {}, answer: keys, parameters: KEYS_PARAMETERS },
  { route: '/batch', methods: ['POST'], bodies: 'of writes', admit: ({ head }) => [head.writing, head.bodyKind, checkIdempotencyKey(head)], answer: batch },
];

export interface DataCallsOptions {
  readonly node: NodeApi;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly requestBodies: BodyBudget;
  readonly metrics?: Pick<Metrics, 'callSeconds'>;
  /** Default: a new one of 256 MiB. */
  readonly largeAnswers?: BodyBudget;
}

export class DataCalls implements DataContext {
  readonly node: NodeApi;
  readonly clock: PacedClock;
  readonly largeAnswers: BodyBudget;
  readonly spareMemory = new SpareMemory();
  readonly #logger: Logger;
  readonly #seconds: ReadonlyMap<DataCall, Histogram | undefined>;
  readonly #writeBodies: BodyBudget;
  readonly #readBodies = new BodyBudget(LIMITS.readRequestBodiesBytesMax);

  constructor(options: DataCallsOptions) {
    this.node = options.node;
    this.clock = new PacedClock(options.clock);
    this.largeAnswers = options.largeAnswers ?? new BodyBudget(LIMITS.requestBodiesBytesMax);
    this.#logger = options.logger;
    this.#seconds = new Map(DATA_CALLS.map((call) => [call, options.metrics?.callSeconds(call.route.replaceAll('/', ''))]));
    this.#writeBodies = options.requestBodies;
  }

  budgetOf({ bodies }: DataCall): BodyBudget {
    return bodies === 'of reads' ? this.#readBodies : this.#writeBodies;
  }

  /** Whether it would be queued if it began now. */
  mayQueue({ call, head }: Pick<DataRequest, 'head'> & { readonly call: DataCall }): boolean {
    try {
      return call.mayQueue?.(head, this.node) ?? false;
    } catch {
      // Its answer says why.
      return false;
    }
  }

  /** False where this node may refuse a request before its body is there. */
  takesBody(request: DataRequest & { readonly call: DataCall }): boolean {
    const { admit, bodies } = request.call;
    try {
      admit(request);
    } catch {
      return false;
    }
    return bodies !== 'of writes' || takesWrites(this.node);
  }

  /** Answers whatever happens. @returns the answer; undefined where it is still to come, and `listener` will hear of it. */
  answer<Request extends DataRequest>(call: DataCall, request: Request, listener: AnswerListener<Request>): DataAnswer | undefined {
    const beganMs = this.clock.monotonicMs();
    try {
      const doubt = call.isRead === true ? this.node.step.doubt : undefined;
      const answering = call.answer(request, this);
      // The first test decides for most reads.
      if (answering instanceof KeyAnswer || !(answering instanceof PendingPut || answering instanceof Promise)) return this.#timed(call, beganMs, doubt === undefined ? answering : doubtfulAnswer(answering, doubt));
      const tell = (answer: DataAnswer | undefined, error?: unknown): void => {
        listener.onAnswer(request, this.#timed(call, beganMs, answer === undefined ? this.#problem(call, request, error) : this.#later(call, answer, doubt)));
      };
      if (answering instanceof PendingPut) {
        request.isQueued = answering.isQueued;
        answering.begin(tell);
      } else {
        answering.then(tell, (error: unknown) => tell(undefined, error));
      }
      return undefined;
    } catch (error) {
      return this.#timed(call, beganMs, this.#problem(call, request, error));
    }
  }

  #timed(call: DataCall, beganMs: number, answer: DataAnswer | undefined): DataAnswer | undefined {
    this.#seconds.get(call)?.observe((this.clock.monotonicMs() - beganMs) / 1_000);
    return answer;
  }

  /** Of a write, only a primary can doubt whether it will stay. */
  #later({ isRead }: DataCall, answer: DataAnswer, doubtBefore: StepDoubt | undefined): DataAnswer {
    const doubt = doubtBefore ?? this.node.step.doubt;
    return doubt === undefined || (doubt === 'behind' && isRead !== true) ? answer : doubtfulAnswer(answer, doubt);
  }

  #problem({ route }: DataCall, { method }: DataRequest, error: unknown): DataAnswer | undefined {
    if (error instanceof ClientGoneError) return undefined;
    if (!isShiplogError(error) || error.status === 500) logFailure(this.#logger, { method, route }, error);
    return problemAnswer(error, this.node.visiblePosition());
  }
}

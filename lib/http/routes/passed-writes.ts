/**
 * Data calls that replicas pass on over lasting connections. Each is judged as if its client had sent it here: by its own access
 * token, and by what the certificate of the connection allows.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { Scope } from '../../base/access-token.ts';
import { LIMITS } from '../../base/limits.ts';
import type { CarryOutWrite, ForwardedResponse, PassedWriteSender, ReceivedWrite } from '../../node/node-api.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import { scopeOf } from '../access/route-scopes.ts';
import { DATA_HEADERS, type DataAnswer, positionOfPut, problemAnswer } from '../answer/data-answer.ts';
import { type AnswerListener, DATA_CALLS, type DataCall } from '../data/data-calls.ts';
import type { DataMethod } from '../data/data-request.ts';
import { FORWARDED_HEADER } from '../data/forwarded-write.ts';
import type { RouteOptions } from '../http-context.ts';
import { RequestHead } from '../request/request-head.ts';
import { IN_KEY, endOf, standsAt } from '../request/request-reader.ts';
import { type RequestSource, SocketRequest } from '../request/socket-request.ts';
import { parseRequestTarget } from '../request/request-target.ts';

const WRITE_SCOPE = 'client-write';

/** Of one node: its connections share the bounds. */
export class PassedWrites {
  readonly options: RouteOptions;
  #underWayCount = 0;
  #last: PassedKind | undefined;

  constructor(options: RouteOptions) {
    this.options = options;
  }

  /** @param checkCertificate of the connection; throws where it does not allow the scope. */
  from(checkCertificate: (needed: Scope) => void): CarryOutWrite {
    return (write, sender) => {
      try {
        checkCertificate(WRITE_SCOPE);
        const { bytes, start, end } = write.target;
        const keyEnd = endOf(IN_KEY, bytes, start, end);
        if (this.#last?.includes(write, keyEnd) !== true) this.#last = new PassedKind(write);
        this.#last.admit(this.options.access());
        this.#carryOut(this.#last, write, keyEnd, new PassedSource(this, sender));
      } catch (error) {
        sender.onAnswer(responseOf(problemAnswer(error, this.options.node.visiblePosition())));
      }
    };
  }

  #carryOut(kind: PassedKind, { target, body }: ReceivedWrite, keyEnd: number, source: PassedSource): void {
    const { calls } = this.options;
    const { call, method, plain, forwarded, routeLength } = kind;
    // A plain set is carried out in this turn. Any other write may find that this node is not the primary any more: then it must not go on from here.
    const head = calls.mayQueue({ call, head: plain }) ? plain : forwarded;
    const request = new SocketRequest(kind, head, source, target.bytes, target.start - method.length - 1, target.start + routeLength, keyEnd, body.start, body.end);
    if (this.#underWayCount >= LIMITS.waitingRequestsMax || !calls.budgetOf(call).take(request.bodyBytes)) throw new ShiplogError('overloaded', 'too many requests are waiting already; try again shortly');
    this.#underWayCount += 1;
    const answer = calls.answer(call, request, source);
    if (answer !== undefined) source.onAnswer(request, answer);
  }

  noteAnswer({ call, bodyBytes }: SocketRequest): void {
    this.#underWayCount -= 1;
    this.options.calls.budgetOf(call).take(-bodyBytes);
  }
}

/** Where one write came from, and its answer goes. */
class PassedSource implements RequestSource, AnswerListener<SocketRequest> {
  readonly #writes: PassedWrites;
  readonly #sender: PassedWriteSender;

  constructor(writes: PassedWrites, sender: PassedWriteSender) {
    this.#writes = writes;
    this.#sender = sender;
  }

  get isGone(): boolean {
    return !this.#sender.isAwaited;
  }

  /** It is looked at again after each wait. */
  onGone(): () => void {
    return () => {};
  }

  access(): AccessGuard {
    return this.#writes.options.access();
  }

  onAnswer(request: SocketRequest, answer: DataAnswer | undefined): void {
    this.#writes.noteAnswer(request);
    const known = answer ?? problemAnswer(new ShiplogError('timeout', 'the replica does not wait for this write any more'), this.#writes.options.node.visiblePosition());
    const position = positionOfPut(known);
    if (position === undefined) this.#sender.onAnswer(responseOf(known));
    else this.#sender.onPut(position, () => responseOf(known));
  }
}

/** All but key and body. Most writes have that in common with the one before them: then it is neither read nor judged again. */
class PassedKind {
  readonly call: DataCall;
  readonly plain: RequestHead;
  readonly forwarded: RequestHead;
  readonly method: DataMethod;
  readonly #headers: ReceivedWrite['headers'];
  readonly #route: Buffer;
  readonly #search: Buffer;
  #admittedBy: AccessGuard | undefined;

  /** @throws ShiplogError `no-such-route` where it is no write, or as `parseRequestTarget`. */
  constructor({ method, target: { bytes, start, end }, headers }: ReceivedWrite) {
    const { raw, route, query } = parseRequestTarget(bytes.toString('latin1', start, end));
    const call = DATA_CALLS.find((each) => each.route === route && (each.methods as readonly string[]).includes(method));
    if (call === undefined || scopeOf(method, route) !== WRITE_SCOPE) throw new ShiplogError('no-such-route', `${method} ${route} is no write that could be passed on`);
    const search = raw.includes('?') ? `?${query}` : '';
    this.call = call;
    this.plain = new RequestHead(search, headers, call.parameters);
    this.forwarded = new RequestHead(search, { ...headers, [FORWARDED_HEADER]: 'a replica' }, call.parameters);
    this.method = method as DataMethod;
    this.#headers = headers;
    this.#route = Buffer.from(route);
    this.#search = Buffer.from(search, 'latin1');
  }

  get routeLength(): number {
    return this.#route.length;
  }

  includes({ method, target: { bytes, start, end }, headers }: ReceivedWrite, keyEnd: number): boolean {
    const hasKey = this.call.route.endsWith('/');
    if (headers !== this.#headers || method !== this.method || !standsAt(bytes, start, this.#route) || (!hasKey && keyEnd !== start + this.#route.length)) return false;
    return end - keyEnd === this.#search.length && standsAt(bytes, keyEnd, this.#search);
  }

  /** @throws ShiplogError `token-required` or `scope-required`. */
  admit(access: AccessGuard): void {
    if (access === this.#admittedBy) return;
    access.check(this.#headers['authorization'], WRITE_SCOPE);
    this.#admittedBy = access;
  }
}

/** Without what the replica says itself with every answer. */
function responseOf({ status, headers, body }: DataAnswer): ForwardedResponse {
  const own: Record<string, string> = {};
  for (const name in headers) if (!(name in DATA_HEADERS) && name !== 'Content-Length') own[name.toLowerCase()] = headers[name]!;
  return { status, headers: own, body: body.bytes.subarray(body.start, body.end) };
}

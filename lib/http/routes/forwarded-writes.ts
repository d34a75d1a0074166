/**
 * Data calls that replicas pass on over lasting connections. Each is judged as if its client had sent it
 * here: by its own access token, and by what the certificate of the connection allows.
 */
import type { Scope } from '../../protocol/access-token.ts';
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type {
  ExecuteWrite,
  ForwardedResponse,
  ForwardedWriteSender,
  ReceivedWrite,
} from '../../cluster/forwarding/forwarded-write.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import { DATA_HEADERS, type DataAnswer, positionOfPut, problemAnswer } from '../answer/data-answer.ts';
import { DATA_CALLS } from '../data/data-calls.ts';
import { DataRequest, type Requester } from '../data/data-request.ts';
import { FORWARDED_HEADER } from '../data/forwarded-write.ts';
import type { RouteOptions } from '../http-context.ts';
import { RequestHead } from '../request/request-head.ts';
import { parseRequestTarget } from '../request/request-target.ts';

/** Of one node: its connections share the bounds. */
export class ForwardedWrites {
  readonly options: RouteOptions;
  #underWayCount = 0;
  /** Most writes have the head of the one before them: then it is neither read nor judged again. */
  #last: { readonly headers: ReceivedWrite['headers']; readonly head: RequestHead } | undefined;

  constructor(options: RouteOptions) {
    this.options = options;
  }

  /** @param checkCertificate of the connection; throws where it does not allow the scope. */
  from(checkCertificate: (needed: Scope) => void): ExecuteWrite {
    const { access, calls, node } = this.options;
    return (write, sender) => {
      let request;
      try {
        checkCertificate('client-write');
        request = this.#requestOf(write, new Replica(this, sender));
        request.head.checkAccess(access());
        if (
          this.#underWayCount >= LIMITS.waitingRequestsMax ||
          !calls.budgetOf(request.call).take(request.bodyBytes)
        ) {
          throw new ShiplogError('overloaded', 'too many requests are waiting already; try again shortly');
        }
      } catch (error) {
        return sender.onAnswer(responseOf(problemAnswer(error, node.reads.visiblePosition())));
      }
      this.#underWayCount += 1;
      calls.execute(request);
    };
  }

  /** @throws ShiplogError `no-such-route` where it is no write, or as `parseRequestTarget`. */
  #requestOf(
    { method, target: { bytes, start, end }, headers, body }: ReceivedWrite,
    requester: Requester,
  ): DataRequest {
    const { route, rawKey = '', search } = parseRequestTarget(bytes.toString('latin1', start, end));
    const call = DATA_CALLS.find(
      (each) => each.route === route && each.isRead !== true && each.methods.includes(method),
    );
    if (call === undefined) {
      throw new ShiplogError('no-such-route', `${method} ${route} is no write that could be passed on`);
    }
    let head = this.#last?.headers === headers ? this.#last.head : undefined;
    if (head?.method !== method || head.route !== route || head.search !== search) {
      // Should this node not be the primary any more, the write must not go on from here.
      head = new RequestHead(method, call, search, { ...headers, [FORWARDED_HEADER]: 'a replica' });
      this.#last = { headers, head };
    }
    const keyEnd = end - search.length;
    return new DataRequest(
      call,
      head,
      requester,
      bytes,
      keyEnd - rawKey.length,
      keyEnd,
      body.start,
      body.end,
    );
  }

  noteAnswer({ call, bodyBytes }: DataRequest): void {
    this.#underWayCount -= 1;
    this.options.calls.budgetOf(call).take(-bodyBytes);
  }
}

/** Where one write came from, and its answer goes. */
class Replica implements Requester {
  readonly #writes: ForwardedWrites;
  readonly #sender: ForwardedWriteSender;

  constructor(writes: ForwardedWrites, sender: ForwardedWriteSender) {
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

  onAnswer(request: DataRequest, answer: DataAnswer | undefined): void {
    this.#writes.noteAnswer(request);
    const known =
      answer ??
      problemAnswer(
        new ShiplogError('timeout', 'the replica does not wait for this write any more'),
        this.#writes.options.node.reads.visiblePosition(),
      );
    const position = positionOfPut(known);
    if (position === undefined) this.#sender.onAnswer(responseOf(known));
    else this.#sender.onPut(position, () => responseOf(known));
  }
}

/** Without what the replica says itself with every answer. */
function responseOf({ status, headers, body }: DataAnswer): ForwardedResponse {
  const own: Record<string, string> = {};
  for (const name in headers) {
    if (!(name in DATA_HEADERS) && name !== 'Content-Length') own[name.toLowerCase()] = headers[name]!;
  }
  return { status, headers: own, body: body.bytes.subarray(body.start, body.end) };
}

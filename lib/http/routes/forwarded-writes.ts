/**
 * Executes the client writes that replicas forward to this node. A write must be allowed both by the client's
 * access token and by the certificate of the replica's connection.
 */
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type {
  ExecuteWrite,
  ForwardedResponse,
  ForwardedWriteSender,
  ReceivedWrite,
} from '../../cluster/forwarding/forwarded-write.ts';
import type { Scope } from '../../protocol/access-token.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import { DATA_HEADERS, type DataAnswer, positionOfPut, problemAnswer } from '../answer/data-answer.ts';
import type { DataCalls } from '../data/data-calls.ts';
import { type DataNode, DataRequest, type Requester } from '../data/data-request.ts';
import { FORWARDED_HEADER } from '../request/forwarded-headers.ts';
import { RequestHead } from '../data/request-head.ts';
import { parseRequestTarget } from '../request/request-target.ts';

interface ForwardedWritesOptions {
  readonly node: DataNode;
  readonly calls: DataCalls;
  readonly access: () => AccessGuard;
}

/** Executes forwarded writes. All replicas share one instance, and therefore share its limits. */
export class ForwardedWrites {
  readonly options: ForwardedWritesOptions;
  #inFlightCount = 0;
  /** The previous write's head. The next usually has the same, and need not be parsed again. */
  #last: { readonly headers: ReceivedWrite['headers']; readonly head: RequestHead } | undefined;

  constructor(options: ForwardedWritesOptions) {
    this.options = options;
  }

  /**
   * Returns the handler for the writes of one connection.
   * @param checkCertificate throws if the connection's certificate does not grant the permission `needed`.
   */
  from(checkCertificate: (needed: Scope) => void): ExecuteWrite {
    const { calls, node } = this.options;
    return (write, sender) => {
      let request;
      try {
        checkCertificate('client-write');
        request = this.#requestOf(write, new Replica(this, sender));
        if (
          this.#inFlightCount >= LIMITS.waitingRequestsMax ||
          !calls.budgetOf(request.call).take(request.bodyBytes)
        ) {
          throw new ShiplogError('overloaded', 'too many requests are waiting already; try again shortly');
        }
      } catch (error) {
        return sender.onAnswer(responseOf(problemAnswer(error, node.reads.visiblePosition())));
      }
      this.#inFlightCount += 1;
      calls.execute(request);
    };
  }

  /**
   * Converts a forwarded write into a data request.
   * @throws ShiplogError `no-such-route` if the request is not a write, or the errors of
   * `parseRequestTarget` and of the check of the client's token.
   */
  #requestOf(
    { method, target: { bytes, start, end }, headers, body }: ReceivedWrite,
    requester: Requester,
  ): DataRequest {
    const { route, rawKey = '', search } = parseRequestTarget(bytes.toString('latin1', start, end));
    const call = this.options.calls.all.find(
      (each) => each.path === route && each.isRead !== true && each.methods.includes(method),
    );
    if (call === undefined) {
      throw new ShiplogError('no-such-route', `${method} ${route} is not a write that a replica can forward`);
    }
    let head = this.#last?.headers === headers ? this.#last.head : undefined;
    if (head?.method !== method || head.route !== route || head.search !== search) {
      // Mark the write as forwarded, so that this node does not forward it again if it is no longer the
      // primary.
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
    this.#inFlightCount -= 1;
    this.options.calls.budgetOf(call).take(-bodyBytes);
  }
}

/** Stands for the client connection of one forwarded write. */
class Replica implements Requester {
  readonly address = null;
  readonly #writes: ForwardedWrites;
  readonly #sender: ForwardedWriteSender;

  constructor(writes: ForwardedWrites, sender: ForwardedWriteSender) {
    this.#writes = writes;
    this.#sender = sender;
  }

  get isGone(): boolean {
    return !this.#sender.isAwaited;
  }

  /** A forwarded write has no disconnect event. Callers check `isGone` after each wait. */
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
    else this.#sender.onPut(position);
  }
}

/** Omits the standard headers, because the replica adds them. */
function responseOf({ status, headers, body }: DataAnswer): ForwardedResponse {
  const own: Record<string, string> = {};
  for (const name in headers) {
    if (!(name in DATA_HEADERS) && name !== 'Content-Length') own[name.toLowerCase()] = headers[name]!;
  }
  return { status, headers: own, body: body.bytes.subarray(body.start, body.end) };
}

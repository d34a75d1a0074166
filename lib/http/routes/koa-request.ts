import type { ByteRange } from '../../base/operation-codec.ts';
import { rangeOf } from '../answer/json-value.ts';
import type { BodyBounds, DataMethod, DataRequest } from '../data/data-request.ts';
import type { HttpContext } from '../http-context.ts';
import { type RequestBodyOptions, readRequestBody } from '../request/request-body.ts';
import { idempotencyKeyIn } from '../request/repeatable-request.ts';
import { RequestHead } from '../request/request-head.ts';

/** A request of node:http as plain data. */
export class KoaRequest implements DataRequest {
  readonly method: DataMethod;
  readonly head: RequestHead;
  readonly key: ByteRange;
  readonly target: string;
  readonly isWhole = false;
  readonly idempotencyKey: string | undefined;
  isQueued = false;
  readonly #ctx: HttpContext;
  readonly #bodyOptions: RequestBodyOptions | undefined;

  /** @param bodyOptions for those whose body is read as a whole. */
  constructor(ctx: HttpContext, bodyOptions?: RequestBodyOptions, ownParameters?: readonly string[]) {
    const { raw, query, rawKey = '' } = ctx.state.target;
    this.method = ctx.method as DataMethod;
    this.target = raw;
    this.head = new RequestHead(raw.includes('?') ? `?${query}` : '', ctx.req.headers, ownParameters);
    this.key = rangeOf(Buffer.from(rawKey, 'latin1'));
    this.idempotencyKey = idempotencyKeyIn(this.head);
    this.#ctx = ctx;
    this.#bodyOptions = bodyOptions;
  }

  get isGone(): boolean {
    return this.#ctx.res.destroyed;
  }

  onGone(listener: () => void): () => void {
    const { res } = this.#ctx;
    res.once('close', listener);
    return () => res.off('close', listener);
  }

  checkAccess(): void {
    this.#ctx.state.checkAccess();
  }

  async body(bounds: BodyBounds): Promise<ByteRange> {
    return rangeOf(await readRequestBody(this.#ctx.req, this.#ctx.res, { ...this.#bodyOptions!, ...bounds }));
  }

  keep(): void {}
}

import type { IncomingHttpHeaders } from 'node:http';

import { type Expiry, parseTtl } from '../../protocol/expiry.ts';
import type { WriteCondition } from '../../data/write-api.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import { scopeOf } from '../access/route-scopes.ts';
import type { WriteGuard } from '../access/write-guard.ts';
import { forwardedHeadersOf } from './forwarded-headers.ts';
import { writeConditionOf } from './conditions.ts';
import { type ValueFormat, negotiateFormat } from './media-type.ts';
import { type Counting, countingOf } from './counting.ts';
import { type DataParameters, READ_PARAMETERS, WRITE_PARAMETERS, parametersOf } from './parameters.ts';
import { Query } from './query.ts';
import { IDEMPOTENCY_HEADER } from './idempotency-key.ts';
import { type BodyKind, bodyKindOf } from './value.ts';

/**
 * A data request without its key and body. What they mean is worked out when somebody asks, and once: a
 * client sends the same head again and again, and a connection that notices keeps this one. Each part throws
 * a ShiplogError where it can't be understood.
 */
export class RequestHead {
  readonly method: string;
  readonly route: string;
  /** From the question mark on, still encoded; empty where there is none. */
  readonly search: string;
  /** Names in lower case. */
  readonly headers: IncomingHttpHeaders;
  readonly isConditional: boolean;
  /** Its connection ends with its answer. */
  readonly isLast: boolean;
  readonly idempotencyKey: string | undefined;
  /** Parameters that only this call has. */
  readonly #ownParameters: readonly string[];
  #query: Query | undefined;
  #reading: DataParameters | undefined;
  #writing: DataParameters | undefined;
  #counting: Counting | undefined;
  #expiry: Expiry | 'never' | undefined;
  #format: ValueFormat | undefined;
  #writeCondition: WriteCondition | undefined;
  #bodyKind: BodyKind | undefined;
  #forwardedHeaders: Readonly<Record<string, string>> | undefined;
  #terms: string | undefined;
  /** The last guards that let it in. */
  #admittedBy: AccessGuard | undefined;
  #allowedBy: WriteGuard | undefined;

  constructor(
    method: string,
    { route, parameters = [] }: { readonly route: string; readonly parameters?: readonly string[] },
    search: string,
    headers: IncomingHttpHeaders,
  ) {
    this.method = method;
    this.route = route;
    this.#ownParameters = parameters;
    this.search = search;
    this.headers = headers;
    this.isConditional = headers['if-match'] !== undefined || headers['if-none-match'] !== undefined;
    this.isLast = headers.connection?.toLowerCase() === 'close';
    this.idempotencyKey = headers[IDEMPOTENCY_HEADER] as string | undefined;
  }

  /** @throws ShiplogError `token-required` or `scope-required`. */
  checkAccess(guard: AccessGuard): void {
    if (guard !== this.#admittedBy) {
      guard.check(this.headers.authorization, scopeOf(this.method, this.route)!);
    }
    this.#admittedBy = guard;
  }

  /**
   * Of a request whose target names no host.
   * @throws ShiplogError `foreign-host` or `foreign-origin`.
   */
  checkOrigin(guard: WriteGuard): void {
    if (guard !== this.#allowedBy && this.method !== 'GET' && this.method !== 'HEAD') {
      guard.check(this.headers, undefined);
    }
    this.#allowedBy = guard;
  }

  get query(): Query {
    return (this.#query ??= new Query(this.search.slice(1)));
  }

  /** What a read asks for beside its key. */
  get reading(): DataParameters {
    return (this.#reading ??= parametersOf(this.query, this.headers, [
      ...READ_PARAMETERS,
      ...this.#ownParameters,
    ]));
  }

  /** What a write asks for beside key, value and condition. */
  get writing(): DataParameters {
    return (this.#writing ??= parametersOf(this.query, this.headers, [
      ...WRITE_PARAMETERS,
      ...this.#ownParameters,
    ]));
  }

  /** What becomes of the key's deadline with this write; undefined = the key never expires. */
  get expiry(): Expiry | undefined {
    this.#expiry ??= parseTtl('ttl', this.query.get('ttl') ?? 'never') ?? 'never';
    return this.#expiry === 'never' ? undefined : this.#expiry;
  }

  /** What an increment asks for beside its key. */
  get counting(): Counting {
    return (this.#counting ??= countingOf(this.query));
  }

  /** All in the head that decides what a write stores, as the elements of a JSON array. */
  get terms(): string {
    const own = (name: string): string[] => (this.query.has(name) ? [`${name}=${this.query.get(name)}`] : []);
    return (this.#terms ??= JSON.stringify([
      this.#ownParameters.flatMap(own).join('&'),
      this.headers['if-match'],
      this.headers['if-none-match'],
    ]).slice(1, -1));
  }

  /** In which a value is wanted. */
  get format(): ValueFormat {
    return (this.#format ??= negotiateFormat(this.headers.accept));
  }

  get writeCondition(): WriteCondition {
    return (this.#writeCondition ??= writeConditionOf(this.headers));
  }

  get bodyKind(): BodyKind {
    return (this.#bodyKind ??= bodyKindOf(this.headers));
  }

  /** What goes on to the primary where this node is a replica. */
  get forwardedHeaders(): Readonly<Record<string, string>> {
    return (this.#forwardedHeaders ??= forwardedHeadersOf(this.headers));
  }
}

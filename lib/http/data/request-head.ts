import type { IncomingHttpHeaders } from 'node:http';
import { unexpectedText } from '../../base/errors.ts';
import type { WriteCondition } from '../../services/write-api.ts';
import { type Expiry, parseTtl } from '../../protocol/expiry.ts';
import {
  RESERVATION_HEADER,
  type ReservationRequest,
  parseReservationRequest,
} from '../../protocol/reservation-document.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import type { Grant } from '../access/grant.ts';
import type { WriteGuard } from '../access/write-guard.ts';
import { writeConditionOf } from '../request/conditions.ts';
import { type Counting, countingOf } from '../request/counting.ts';
import { forwardedHeadersOf, FORWARDED_HEADER } from '../request/forwarded-headers.ts';
import { IDEMPOTENCY_ALIAS, IDEMPOTENCY_HEADER } from '../request/idempotency-key.ts';
import { type ValueFormat, negotiateFormat } from '../request/media-type.ts';
import { type DataParameters, WRITE_PARAMETERS, parametersOf } from '../request/parameters.ts';
import { Query } from '../request/query.ts';
import { type BodyKind, bodyKindOf } from '../request/value.ts';
import type { Route } from '../route.ts';

/**
 * The head of a data request, without its key and body. Each part is parsed on first use and then cached,
 * because requests that repeat the same head can share this object. A getter throws a ShiplogError if its
 * part is invalid.
 */
export class RequestHead {
  readonly method: string;
  readonly route: string;
  /** The query string with its question mark, still encoded, or an empty string. */
  readonly search: string;
  /** The request's headers, with names in lower case. */
  readonly headers: IncomingHttpHeaders;
  readonly isConditional: boolean;
  /** True if a replica has forwarded this write. */
  readonly isForwarded: boolean;
  /** True if the request has `Connection: close`. */
  readonly isLast: boolean;
  readonly idempotencyKey: string | undefined;
  /** The Origin header, which only browsers send. */
  readonly origin: string | undefined;
  readonly #declared: Route;
  #query: Query | undefined;
  #parameters: DataParameters | undefined;
  #counting: Counting | undefined;
  #expiry: Expiry | 'never' | undefined;
  #format: ValueFormat | undefined;
  #writeCondition: WriteCondition | undefined;
  #keyReservation: ReservationRequest | undefined;
  #bodyKind: BodyKind | undefined;
  #forwardedHeaders: Readonly<Record<string, string>> | undefined;
  #terms: string | undefined;
  /**
   * The guards that have accepted this head, so that a repeated request skips their checks. A reload replaces the
   * guards, so the checks run again.
   */
  #admittedBy: AccessGuard | undefined;
  #allowedBy: WriteGuard | undefined;
  /** The grant that `#admittedBy` has returned. */
  #grant: Grant | undefined;

  constructor(method: string, route: Route, search: string, headers: IncomingHttpHeaders) {
    this.method = method;
    this.route = route.path;
    this.#declared = route;
    this.search = search;
    this.headers = headers;
    this.isConditional = headers['if-match'] !== undefined || headers['if-none-match'] !== undefined;
    this.origin = headers.origin;
    this.isForwarded = headers[FORWARDED_HEADER] !== undefined;
    this.isLast = headers.connection?.toLowerCase() === 'close';
    this.idempotencyKey = (headers[IDEMPOTENCY_HEADER] ?? headers[IDEMPOTENCY_ALIAS]) as string | undefined;
  }

  /** @throws ShiplogError `token-required` or `scope-required` unless the token allows the route. */
  checkAccess(guard: AccessGuard): Grant {
    if (guard !== this.#admittedBy) {
      this.#grant = guard.check(this.headers.authorization, this.#declared.scope);
    }
    this.#admittedBy = guard;
    return this.#grant!;
  }

  /**
   * Call `checkAccess` first. Do not use this if the request line has a full URL, whose host it would not check.
   * @throws ShiplogError `foreign-host` or `foreign-origin`.
   */
  checkOrigin(guard: WriteGuard): void {
    if (guard !== this.#allowedBy) guard.check(this, undefined, this.#grant!);
    this.#allowedBy = guard;
  }

  get query(): Query {
    return (this.#query ??= new Query(this.search.slice(1)));
  }

  /** The parameters that reads or writes share. Refuses a parameter that the route does not declare. */
  get parameters(): DataParameters {
    return (this.#parameters ??= parametersOf(this.query, this.headers, this.#declared.query ?? []));
  }

  /** The expiry that this write gives the key, or undefined if the key should never expire. */
  get expiry(): Expiry | undefined {
    this.#expiry ??= parseTtl('ttl', this.query.get('ttl') ?? 'never') ?? 'never';
    return this.#expiry === 'never' ? undefined : this.#expiry;
  }

  /** The parsed query parameters of an `/incr` request, such as `by` and `max`. */
  get counting(): Counting {
    return (this.#counting ??= countingOf(this.query));
  }

  /**
   * The parts of the head that affect what a write stores, as a JSON array without brackets: the route's own
   * parameters and the conditions. They go into the fingerprint (see request/idempotency-key.ts).
   */
  get terms(): string {
    const own = (name: string): string[] =>
      this.query.has(name) && !WRITE_PARAMETERS.includes(name) ? [`${name}=${this.query.get(name)}`] : [];
    return (this.#terms ??= JSON.stringify([
      (this.#declared.query ?? []).flatMap(own).join('&'),
      this.headers['if-match'],
      this.headers['if-none-match'],
    ]).slice(1, -1));
  }

  /** The format in which the client wants the value. */
  get format(): ValueFormat {
    return (this.#format ??= negotiateFormat(this.headers.accept));
  }

  get writeCondition(): WriteCondition {
    return (this.#writeCondition ??= writeConditionOf(this.headers));
  }

  /** The turn that a batch asks for, if it asks for one. */
  get keyReservation(): ReservationRequest | undefined {
    const text = this.headers[RESERVATION_HEADER] as string | undefined;
    if (text === undefined) return undefined;
    this.#keyReservation ??= parseReservationRequest(text);
    if (this.#keyReservation === undefined) {
      throw unexpectedText('Shiplog-Turn', text, 'a time such as 50ms, or "50ms; id=ID"');
    }
    return this.#keyReservation;
  }

  get bodyKind(): BodyKind {
    return (this.#bodyKind ??= bodyKindOf(this.headers));
  }

  /** The headers that a replica sends to the primary when it forwards this write. */
  get forwardedHeaders(): Readonly<Record<string, string>> {
    return (this.#forwardedHeaders ??= forwardedHeadersOf(this.headers));
  }
}

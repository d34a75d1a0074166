/**
 * Lists the parameters of each public route that changes something, by the place where the route reads them. A route
 * that reads keys lists only the parameters that select them, because a script may delete or copy what it gets.
 */
import { COUNTING_PARAMETERS } from './counting.ts';
import { BYTES_PARAMETER, WRITE_PARAMETERS } from './parameters.ts';
import { RANGE_PARAMETERS } from './query.ts';

export interface RouteParameters {
  readonly query: readonly string[];
  readonly headers: readonly string[];
  /** The fields of the JSON body, or of its operations or lines. */
  readonly fields?: readonly string[];
  /**
   * What the route itself does with a body:
   * - `parsed`: it stores the body, or refuses whatever it does not know in it.
   * - `options`: the same, but the body holds the request's options.
   * - `ignored`: it does not read the body.
   * - `document`: the same, but REST libraries send the key's value there, whose nested fields are no parameters.
   */
  readonly body: 'parsed' | 'options' | 'ignored' | 'document';
  /** A caller may expect these parameters of a listing to narrow this route too. */
  readonly lacks?: readonly string[];
  readonly isRead?: true;
  /** Set if the route does not refuse unknown query parameters itself. */
  readonly ignoresQuery?: true;
}

export const RANGE_DELETE_PARAMETERS = [...RANGE_PARAMETERS, 'all', 'progress'];
export const IMPORT_PARAMETERS = ['skip', 'id', 'progress'];
export const UNDO_PARAMETERS = [...RANGE_DELETE_PARAMETERS, 'key', 'to', 'until', 'dry-run', BYTES_PARAMETER];

export function parsesBody({ body }: RouteParameters): boolean {
  return body === 'parsed' || body === 'options';
}

const OF_LISTING = ['after', 'limit', 'count'];
const MIN = ['Shiplog-Min-Position'];
const ONE_KEY = [...MIN, 'Idempotency-Key', 'If-Match', 'If-None-Match'];
const SET: RouteParameters = {
  query: [...WRITE_PARAMETERS, 'ttl'],
  headers: [...ONE_KEY, 'Shiplog-Fill'],
  body: 'parsed',
};
const NONE: RouteParameters = { query: [], headers: [], body: 'ignored' };
const READ: RouteParameters = { ...NONE, isRead: true };

export const ROUTE_PARAMETERS: ReadonlyMap<string, RouteParameters> = new Map(
  Object.entries<RouteParameters>({
    'POST /set/': SET,
    'PUT /set/': SET,
    'DELETE /del/': { query: WRITE_PARAMETERS, headers: ONE_KEY, body: 'document' },
    'POST /touch/': { query: [...WRITE_PARAMETERS, 'ttl'], headers: ONE_KEY, body: 'parsed' },
    'POST /incr/': { query: [...WRITE_PARAMETERS, ...COUNTING_PARAMETERS], headers: ONE_KEY, body: 'parsed' },
    'POST /batch': {
      query: WRITE_PARAMETERS,
      headers: [...MIN, 'Idempotency-Key', 'Shiplog-Fill', 'Shiplog-Turn'],
      fields: [...COUNTING_PARAMETERS, 'ifMatch', 'ifAbsent', 'ifAbsentSince', 'force'],
      body: 'parsed',
    },
    'DELETE /keys': {
      query: [...WRITE_PARAMETERS, ...RANGE_DELETE_PARAMETERS],
      headers: MIN,
      body: 'ignored',
      lacks: OF_LISTING,
    },
    'POST /import': {
      query: [...WRITE_PARAMETERS, ...IMPORT_PARAMETERS],
      headers: MIN,
      fields: ['ttl'],
      body: 'parsed',
    },
    'POST /undo': {
      query: [...WRITE_PARAMETERS, ...UNDO_PARAMETERS],
      headers: MIN,
      body: 'ignored',
      lacks: OF_LISTING,
    },
    'POST /promote': {
      query: ['progress'],
      headers: [],
      fields: ['force', 'acceptLoss', 'dryRun', 'expectKind'],
      body: 'options',
      ignoresQuery: true,
    },
    'POST /forget': { ...NONE, query: ['node'] },
    'POST /rejoin': { ...NONE, ignoresQuery: true },
    'POST /admin/failover/pause': NONE,
    'POST /admin/failover/resume': NONE,
    'POST /admin/upgrade/finish': NONE,
    'GET /keys': { ...READ, query: [...RANGE_PARAMETERS, 'after', 'limit'] },
    'GET /export': { ...READ, query: ['prefix'], lacks: ['from', 'before'] },
    'GET /watch': { ...READ, query: ['prefix', 'key', 'after'] },
    'GET /history/': READ,
    'GET /usage': READ,
  }),
);

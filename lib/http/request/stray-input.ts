/**
 * Finds input that a route would ignore, and decides what happens to the request. It is refused only if the route
 * would otherwise change data against the caller's plain wish. Any other input causes a warning, because working
 * programs may send it.
 */
import type { IncomingHttpHeaders } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { isOff } from '../../base/is-off.ts';
import { KIB } from '../../base/limits.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { type Field, LIKE_JSON, fieldsIn, outerFieldsIn } from './body-fields.ts';
import { IDEMPOTENCY_ALIAS, IDEMPOTENCY_HEADER } from './idempotency-key.ts';
import { quoted } from './query.ts';

export interface RouteParameters {
  /** The names of all query parameters that the route takes. */
  readonly query?: readonly string[];
  /** Every public route that changes something has this. Without it, stray input goes unnoticed. */
  readonly input?: RouteInput;
}

/** What a route reads beside its query. */
export interface RouteInput {
  readonly headers?: readonly string[];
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
  /**
   * Marks a read, and lists the query parameters that select its keys. Only they must be in their place, because
   * a script may delete or copy what it gets.
   */
  readonly selectors?: readonly string[];
  /** A caller may expect these parameters of a listing to narrow this route too. */
  readonly lacks?: readonly string[];
  /** Set if the route does not refuse unknown query parameters itself. */
  readonly ignoresQuery?: true;
}

export interface RequestInput {
  /** The query string with its question mark, still encoded, or an empty string. */
  readonly search: string;
  readonly headers: IncomingHttpHeaders;
  /** The beginning of the body. It is absent if the route's body is `parsed`. */
  readonly body?: string | undefined;
}

export interface StrayInput {
  readonly isRefused: boolean;
  /** A warning goes into a header and the log, so it holds no value from the request. */
  readonly message: string;
}

/** A search for parameters covers this much of a body. */
export const SEARCHED_BYTES = 16 * KIB;

type Place = 'query' | 'header' | 'body';

interface Parameter {
  readonly place: Place;
  readonly name: string;
}

const DRY_RUN = 'dryrun';
const SYNONYMS = new Map([
  ['isdryrun', DRY_RUN],
  ['minposition', 'min'],
  ['ifabsent', 'ifnonematch'],
]);
/** A change must not ignore these, even if its route does not have them. */
const RESTRAINTS = new Map([
  [DRY_RUN, 'dry run'],
  ['ifmatch', 'condition'],
  ['ifnonematch', 'condition'],
]);
const isOn = (value: string): boolean => !isOff(value);
const isGiven = (value: string): boolean => value !== '';
const isLifetime = (value: string): boolean => isOn(value) && !['', 'never', '-1'].includes(value);
/** Has the stem of each parameter that decides what changes, and tells which of its values ask for something. */
const DECISIVE = new Map<string, (value: string) => boolean>([
  ...[DRY_RUN, 'count', 'ifnonematch'].map((stem) => [stem, isOn] as const),
  ...['ifmatch', 'ifabsentsince', 'max', 'expectkind', 'ack'].map((stem) => [stem, isGiven] as const),
  ...['prefix', 'from', 'before', 'after', 'limit', 'key', 'to', 'until'].map(
    (stem) => [stem, isGiven] as const,
  ),
  ['ttl', isLifetime],
  ['window', isLifetime],
  ['by', (value) => isGiven(value) && value !== '1'],
  ['skip', (value) => isGiven(value) && value !== '0'],
]);
/** HTTP libraries and proxies send these headers for their own purposes, so they prove no mistake. */
const FOREIGN_HEADER = /^(?:from|x-(?:from|to|key|prefix))$/;
/** A client may expect these headers to affect any write. */
const NOTABLE_HEADER = /^(?:if-unmodified-since|shiplog-(?:turn|expires|position))$/;

const parametersByStem = new WeakMap<RouteParameters, ReadonlyMap<string, Parameter>>();

/** Returns undefined if the route reads or refuses everything in the request. */
export function strayInputIn(route: RouteParameters, input: RequestInput): StrayInput | undefined {
  if (route.input === undefined) return undefined;
  const { selectors, lacks = [] } = route.input;
  const isRead = selectors !== undefined;
  let warning: string | undefined;
  for (const [place, [name, value]] of unreadFieldsIn(route, input)) {
    const stem = stemOf(name);
    const meant = parametersOf(route).get(stem);
    const isLacking = RESTRAINTS.has(stem) ? !isRead : place === 'body' && lacks.includes(stem);
    const isParameter = meant !== undefined || isLacking;
    const isForeign = place === 'header' && FOREIGN_HEADER.test(name);
    if (isParameter && !isForeign && defiesWish(route, input, stem, value)) {
      const given = place === 'header' ? 'the request has the header' : `the ${place} has`;
      const outcome = isRead ? '' : '; nothing was changed';
      return { isRefused: true, message: `${given} ${quoted(name)}, ${adviceFor(stem, meant)}${outcome}` };
    }
    if (place === 'query') warning ??= 'this route ignores a parameter of the query';
    else if (place === 'header' && (isParameter || NOTABLE_HEADER.test(name))) {
      warning ??= `this route ignores the header ${name}${meant ? `, ${adviceFor(stem, meant)}` : ''}`;
    }
  }
  if (!parsesBody(route.input) && input.body) warning ??= 'this route ignores the body';
  return warning === undefined ? undefined : { isRefused: false, message: warning };
}

/** Returns true if the route, by ignoring this value of a parameter, would do what the caller has ruled out. */
function defiesWish(route: RouteParameters, input: RequestInput, stem: string, value: string): boolean {
  if (DECISIVE.get(stem)?.(value) !== true) return false;
  const parameters = parametersOf(route);
  if (givenValue(parameters.get(DRY_RUN), input) === 'true') return false;
  const given = givenValue(parameters.get(stem), input);
  // Two TTLs may be one duration in different units.
  return stem === 'ttl' ? given === undefined : given !== value;
}

/**
 * Keeps `/set` from storing a whole form that has the value or a parameter as a field.
 * @throws ShiplogError `bad-form`.
 */
export function checkStoredForm(route: RouteParameters, { bytes, start, end }: ByteRange): void {
  const text = bytes.toString('latin1', start, Math.min(end, start + SEARCHED_BYTES));
  if (text.startsWith('value=') || !isLikeRequest(route, text)) return;
  throw new ShiplogError(
    'bad-form',
    'the body has a field such as value or ttl, but would be stored whole; nothing was changed: send value= as ' +
      'its only field, and parameters in the query, as in ?ttl=30s; -H "Content-Type: text/plain" stores a body as it is',
  );
}

function isLikeRequest(route: RouteParameters, text: string): boolean {
  const isMeant = ([name]: Field): boolean => isMeantFor(route, stemOf(name));
  if (!LIKE_JSON.test(text)) return text.includes('=') && fieldsIn(text).some(isMeant);
  // Many values are JSON. A request has a value, a TTL, and no field of the caller's own. The root has no name.
  return (
    text.includes('"value"') &&
    text.includes('"ttl"') &&
    outerFieldsIn(text).every((field) => field[0] === '' || isMeant(field))
  );
}

function isMeantFor(route: RouteParameters, stem: string): boolean {
  return stem === 'value' || stem === DRY_RUN || parametersOf(route).has(stem);
}

function* unreadFieldsIn(
  { query = [], input }: RouteParameters,
  { search, headers, body = '' }: RequestInput,
): Generator<readonly [Place, Field]> {
  const { ignoresQuery, selectors, headers: ownHeaders = [], body: use } = input!;
  for (const field of ignoresQuery ? new URLSearchParams(search) : []) {
    if (!query.includes(field[0])) yield ['query', field];
  }
  for (const name in selectors === undefined ? headers : {}) {
    if (USUAL_HEADERS.has(name) || ownHeaders.some((own) => own.toLowerCase() === name)) continue;
    if (name === IDEMPOTENCY_ALIAS && headers[IDEMPOTENCY_HEADER] === undefined) continue;
    yield ['header', [name, String(headers[name])]];
  }
  if (parsesBody(input!)) return;
  for (const field of use === 'document' ? outerFieldsIn(body) : fieldsIn(body)) yield ['body', field];
}

function parsesBody({ body }: RouteInput): boolean {
  return body === 'parsed' || body === 'options';
}

/** These headers are never stray. Skipping them saves time when the fast path meets a new request head. */
const USUAL_HEADERS = new Set([
  'host',
  'connection',
  'content-length',
  'content-type',
  'accept',
  'accept-encoding',
  'authorization',
  'idempotency-key',
  'traceparent',
  'user-agent',
]);

/** Reduces all spellings of a name, such as `dry-run`, `dryRun` and `X-Dry-Run`, to one. */
function stemOf(name: string): string {
  const stem = name.toLowerCase().replaceAll(/^(?:x[-_])?(?:shiplog)?|[^a-z\d]|ms$/g, '');
  return SYNONYMS.get(stem) ?? stem;
}

/** Returns a route's parameters by the stems of their names. */
function parametersOf(route: RouteParameters): ReadonlyMap<string, Parameter> {
  const known = parametersByStem.get(route);
  if (known !== undefined) return known;
  const { headers = [], fields = [], selectors = route.query ?? [] } = route.input!;
  const parameters = new Map<string, Parameter>();
  for (const name of headers) parameters.set(stemOf(name), { place: 'header', name });
  for (const name of fields) parameters.set(stemOf(name), { place: 'body', name });
  for (const name of selectors) parameters.set(stemOf(name), { place: 'query', name });
  parametersByStem.set(route, parameters);
  return parameters;
}

/** Returns the value that the request has in the parameter's right place. */
function givenValue(parameter: Parameter | undefined, { search, headers, body = '' }: RequestInput): unknown {
  if (parameter === undefined) return undefined;
  const { place, name } = parameter;
  if (place === 'header') return headers[name.toLowerCase()];
  return new Map(place === 'query' ? new URLSearchParams(search) : fieldsIn(body)).get(name);
}

function adviceFor(stem: string, meant: Parameter | undefined): string {
  if (meant === undefined) return `but this route has no ${RESTRAINTS.get(stem) ?? stem}`;
  const { place, name } = meant;
  if (place === 'header') return `expected the header ${name}`;
  return `expected ${name} in the ${place === 'query' ? 'query' : 'JSON body'}`;
}

/** Describes the arguments of the clients' public methods. `arguments.ts` checks each call against these tables. */
import {
  ANY,
  ARRAY,
  DURATION,
  FUNCTION,
  KEY,
  type Kind,
  STRING,
  type Signature,
  TEXT,
  VALUE,
  isText,
  kind,
  optional,
  recordOf,
} from './arguments.ts';

type Table = Readonly<Record<string, Signature>>;

const KEY_OR_NUMBER: Kind = (key, name) => {
  if (typeof key !== 'number' && typeof key !== 'bigint') KEY(key, name);
};
const TEXTS = kind('a string or an array of strings', (value) => [value].flat().every(isText));
const COUNT = kind('a number', (value) => isText(value) && !Number.isNaN(Number(value)));
const TIME = kind(
  'a time in ISO 8601',
  (value) => typeof value === 'string' || (value instanceof Date && !Number.isNaN(value.getTime())),
);
const KEYS_OR_PREFIX = kind(
  'an array of keys or { prefix }',
  (value) => Array.isArray(value) || typeof (value as { prefix?: unknown } | null)?.prefix === 'string',
);
const NO_LIMIT = kind('none: a range is deleted whole', (value) => value === Infinity);

const CALL = { timeout: DURATION, signal: ANY };
const WRITE = { ack: ANY, ...CALL };
const CONDITIONAL = { ifAbsent: ANY, ifPosition: optional(STRING), ...WRITE };
const RANGE = { prefix: TEXT, from: TEXT, before: TEXT };
const PAGE = { after: TEXT, limit: COUNT, reverse: ANY, delimiter: TEXT, values: ANY, bytes: ANY, min: ANY };
const WATCH = { after: ANY, initial: ANY, values: ANY, onPosition: optional(FUNCTION), ...CALL };
const ACCESS = { token: ANY, tokenFile: ANY, ca: ANY };
const TRANSPORT = { fetch: ANY, nodeHttp: ANY, nodeSockets: ANY, abortGrace: ANY };

/** A program may pass all its settings, also a `prefix` or `ttl` that it applies itself. So those only cause a warning. */
export const CONNECT = {
  takes: { urls: ANY },
  options: { ...ACCESS, ...TRANSPORT, timeout: ANY, fresh: ANY, ordered: ANY },
} as const satisfies Signature;

const READ = { takes: { key: KEY }, options: CALL };
const READ_MANY = { takes: { keys: ARRAY }, options: CALL };
const LISTING = { options: { ...RANGE, ...PAGE, ...CALL }, hazards: ['selection'] } as const;
const ITERATION = { ...LISTING, throws: true } as const;
const WATCHING = { ...ITERATION, options: { prefix: TEXTS, key: TEXTS, ...WATCH } };
const UPDATE = {
  takes: { key: KEY, change: FUNCTION },
  options: { ttl: DURATION, ...WRITE },
  hazards: ['lifetime', 'condition'],
} as const;

export const CLIENT = {
  get: READ,
  entry: READ,
  getBytes: READ,
  entryBytes: READ,
  entriesBytes: READ_MANY,
  versions: READ_MANY,
  set: {
    takes: { key: KEY, value: VALUE },
    options: { ttl: DURATION, expires: TIME, ...CONDITIONAL },
    hazards: ['lifetime', 'condition'],
  },
  del: { takes: { key: KEY }, options: CONDITIONAL, hazards: ['condition'] },
  touch: { takes: { key: KEY_OR_NUMBER, ttl: DURATION }, options: CONDITIONAL, hazards: ['condition'] },
  incr: {
    takes: { key: KEY_OR_NUMBER },
    options: { by: ANY, max: ANY, ttl: DURATION, window: DURATION, ...CONDITIONAL },
    hazards: ['lifetime', 'condition'],
  },
  batch: { takes: { operations: ARRAY }, options: WRITE, hazards: ['lifetime', 'condition'] },
  update: UPDATE,
  updateBytes: UPDATE,
  list: ITERATION,
  listBytes: ITERATION,
  keys: ITERATION,
  page: LISTING,
  // A program may count with the options of its listing, to get the total of all pages.
  count: { ...LISTING, options: { ...RANGE, limit: ANY, reverse: ANY, min: ANY, ...CALL } },
  clear: {
    options: { ...RANGE, all: ANY, limit: NO_LIMIT, reverse: ANY, ...CALL },
    hazards: ['selection', 'condition'],
  },
  watch: WATCHING,
  watchBytes: WATCHING,
  lock: { takes: { name: TEXT }, options: { ttl: DURATION, ...WRITE }, hazards: ['lifetime', 'condition'] },
  json: { takes: { prefix: TEXT }, options: {}, hazards: ['lifetime', 'scope'], throws: true },
  at: { takes: { position: ANY }, throws: true },
  settle: { takes: { keys: KEYS_OR_PREFIX }, options: CALL },
  reconfigure: { ...CONNECT, options: ACCESS, throws: true },
  allowsFormat: { takes: { name: STRING } },
  now: {},
  hasPrimary: {},
} as const satisfies Table;

export const JSON_VIEW = {
  get: { ...CLIENT.get, takes: { key: TEXT } },
  set: { ...CLIENT.set, takes: { key: TEXT, value: ANY } },
  del: { ...CLIENT.del, takes: { key: TEXT } },
  update: { ...UPDATE, takes: { key: TEXT, change: FUNCTION } },
  list: { ...ITERATION, options: { ...ITERATION.options, prefix: optional(TEXT) } },
  watch: { ...ITERATION, options: WATCH },
} as const satisfies Table;

const PROMOTION = recordOf({
  options: { force: ANY, acceptLoss: ANY, isDryRun: ANY, expectKind: ANY },
  hazards: ['condition'],
});

/** This table describes `ShiplogClient`. */
export const SINGLE_NODE = {
  get: { takes: { key: TEXT }, options: { min: ANY } },
  getBytes: { takes: { key: TEXT }, options: { min: ANY } },
  set: { ...CLIENT.set, takes: { key: TEXT, value: VALUE } },
  del: JSON_VIEW.del,
  touch: { ...CLIENT.touch, takes: { key: TEXT, ttl: DURATION } },
  incr: { ...CLIENT.incr, takes: { key: TEXT } },
  batch: CLIENT.batch,
  keys: LISTING,
  countKeys: CLIENT.count,
  usage: { options: { prefix: TEXT, delimiter: TEXT, limit: COUNT }, hazards: ['selection'] },
  deleteKeys: {
    takes: { range: recordOf(CLIENT.clear) },
    options: { ack: ANY },
    hazards: ['selection', 'condition'],
    throws: true,
  },
  promote: { takes: { options: PROMOTION, signal: ANY }, throws: true },
  digest: { takes: { atLsn: COUNT } },
  forget: { takes: { node: TEXT }, hazards: ['condition'] },
  rejoin: { hazards: ['condition'] },
  finishUpgrade: { hazards: ['condition'] },
  pauseFailover: { hazards: ['lifetime'] },
  resumeFailover: {},
  primaryPosition: {},
  traffic: {},
  status: {},
  isHealthy: {},
} as const satisfies Table;

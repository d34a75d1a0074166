/** Describes the arguments of the clients' public methods. `arguments.ts` checks each call against these tables. */
import { parseReadLevel } from '../../protocol/read-level.ts';
import { READ_FROM } from '../routing/read-router.ts';
import {
  ANY,
  ARRAY,
  DURATION,
  FUNCTION,
  KEY,
  type Kind,
  NO_DRY_RUN,
  STRING,
  type Signature,
  TEXT,
  VALUE,
  isText,
  kind,
  optional,
  objectKindOf,
} from './arguments.ts';

type Table = Readonly<Record<string, Signature>>;

const KEY_OR_NUMBER: Kind = (key, name) => {
  if (typeof key !== 'number' && typeof key !== 'bigint') KEY(key, name);
};
const TEXTS: Kind = (texts, name) => {
  for (const text of [texts].flat()) TEXT(text, name);
};
const PREFIX = kind('a string', isText);
const COUNT = kind('a number', (value) => isText(value) && !Number.isNaN(Number(value)));
const TIME = kind(
  'a time in ISO 8601',
  (value) => typeof value === 'string' || (value instanceof Date && !Number.isNaN(value.getTime())),
);
const KEYS_OR_PREFIX = kind(
  'an array of keys or { prefix }',
  (value) => Array.isArray(value) || typeof (value as { prefix?: unknown } | null)?.prefix === 'string',
);
const READ_LEVEL = kind(
  "'current', 'any' or a duration like '2s'",
  (value) => typeof value === 'string' && value !== 'step' && parseReadLevel(value) !== undefined,
);
const READERS = kind("'first', 'nearest' or 'all'", (value) => READ_FROM.some((each) => each === value));

const VALUE_WRITE = { hazards: ['lifetime', 'condition'], refuses: 'all' } as const;
const OPERATION = { hazards: ['condition'], refuses: 'all' } as const;
const DELETION = { hazards: ['selection', 'condition'], refuses: 'all' } as const;

const CALL = { timeout: ANY, signal: ANY };
const READING = { read: READ_LEVEL, ...CALL };
const WRITE = { ack: ANY, ...CALL };
const CONDITIONAL = { ifAbsent: ANY, ifPosition: optional(STRING), ...WRITE };
const RANGE = { prefix: PREFIX, from: TEXT, before: TEXT };
const PAGE = { after: TEXT, limit: COUNT, reverse: ANY, delimiter: TEXT, values: ANY, bytes: ANY, min: ANY };
const WATCH = { after: ANY, initial: ANY, values: ANY, onPosition: optional(FUNCTION), ...READING };
const ACCESS = { token: ANY, tokenFile: ANY, ca: ANY };
const TRANSPORT = { fetch: ANY, nodeHttp: ANY, nodeSockets: ANY, abortGrace: ANY };
const READS = { read: READ_LEVEL, readFrom: READERS, allowStale: ANY, fresh: ANY };

export const CONNECT = {
  takes: { urls: ANY },
  options: { ...ACCESS, ...TRANSPORT, ...READS, timeout: ANY, ordered: ANY },
} as const satisfies Signature;

const READ = { takes: { key: KEY }, options: READING };
const READ_MANY = { takes: { keys: ARRAY }, options: READING };
const LISTING = { options: { ...RANGE, ...PAGE, ...READING }, hazards: ['selection'] } as const;
const ITERATION = { ...LISTING, throws: true } as const;
const COUNTING = { ...RANGE, limit: ANY, reverse: ANY, min: ANY, ...CALL };
const WATCHING = { ...ITERATION, options: { prefix: TEXTS, key: TEXTS, ...WATCH } };
const UPDATE = {
  takes: { key: KEY, change: FUNCTION },
  options: { ttl: DURATION, ...WRITE },
  ...VALUE_WRITE,
} as const;
const KEY_CHANGE = { options: CONDITIONAL, ...OPERATION };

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
    ...VALUE_WRITE,
  },
  del: { takes: { key: KEY }, ...KEY_CHANGE },
  touch: { takes: { key: KEY_OR_NUMBER, ttl: DURATION }, ...KEY_CHANGE },
  incr: {
    takes: { key: KEY_OR_NUMBER },
    options: { by: ANY, max: ANY, ttl: DURATION, window: DURATION, ...CONDITIONAL },
    ...VALUE_WRITE,
  },
  batch: { takes: { operations: ARRAY }, options: WRITE, ...VALUE_WRITE },
  update: UPDATE,
  updateBytes: UPDATE,
  list: ITERATION,
  listBytes: ITERATION,
  keys: ITERATION,
  page: LISTING,
  // A program may count with the options of its listing, to get the total of all pages.
  count: { ...LISTING, options: { ...COUNTING, ...READING } },
  clear: {
    options: { ...RANGE, all: ANY, reverse: ANY, ...CALL },
    ...DELETION,
  },
  watch: WATCHING,
  watchBytes: WATCHING,
  lock: { takes: { name: TEXT }, options: { ttl: DURATION, ...WRITE }, ...VALUE_WRITE },
  json: {
    takes: { prefix: TEXT },
    options: {},
    hazards: ['lifetime', 'scope'],
    refuses: 'hazards',
    throws: true,
  },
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

const PROMOTION = objectKindOf({
  options: { force: ANY, acceptLoss: ANY, isDryRun: ANY, expectKind: ANY },
  ...OPERATION,
});

export const SINGLE_NODE = {
  get: { takes: { key: TEXT }, options: { min: ANY } },
  getBytes: { takes: { key: TEXT }, options: { min: ANY } },
  set: { ...CLIENT.set, takes: { key: TEXT, value: VALUE } },
  del: { ...KEY_CHANGE, takes: { key: TEXT } },
  touch: { ...KEY_CHANGE, takes: { key: TEXT, ttl: DURATION } },
  incr: { ...CLIENT.incr, takes: { key: TEXT } },
  batch: CLIENT.batch,
  keys: { ...LISTING, options: { ...RANGE, ...PAGE, ...CALL } },
  countKeys: { ...LISTING, options: COUNTING },
  usage: { options: { prefix: PREFIX, delimiter: TEXT, limit: COUNT }, hazards: ['selection'] },
  deleteKeys: {
    takes: { range: objectKindOf(CLIENT.clear) },
    options: { ack: ANY },
    ...DELETION,
    throws: true,
  },
  promote: { takes: { options: PROMOTION, signal: NO_DRY_RUN }, ...OPERATION, throws: true },
  digest: { takes: { atLsn: COUNT } },
  forget: { takes: { node: TEXT }, ...OPERATION },
  rejoin: OPERATION,
  finishUpgrade: OPERATION,
  pauseFailover: VALUE_WRITE,
  resumeFailover: OPERATION,
  primaryPosition: {},
  traffic: {},
  queues: {},
  status: {},
  isHealthy: {},
} as const satisfies Table;

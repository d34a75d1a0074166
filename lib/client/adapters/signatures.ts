/**
 * Describes the arguments of the adapters' constructors and public methods, for `calls/arguments.ts`. The tables
 * include the options that Keyv, Level and unstorage pass by themselves.
 */
import {
  ANY,
  ARRAY,
  FUNCTION,
  type Kind,
  NO_DRY_RUN,
  STRING,
  type Signature,
  TEXT,
  kind,
  optional,
  preferred,
  objectKindOf,
} from '../calls/arguments.ts';
import { CONNECT } from '../calls/signatures.ts';

type Table = Readonly<Record<string, Signature>>;

const TTL_OF_KEYV = preferred('none', "KeyvShiplog ignores it: give it to Keyv's constructor", (ttl) => !ttl);
const CALLBACK = optional(FUNCTION);
const WRITING = ['lifetime', 'condition'] as const;
const DELETING = ['selection', 'condition'] as const;
const CONSTRUCTOR = { takes: CONNECT.takes, hazards: ['lifetime', 'scope'] } as const;
const ADAPTER = { prefix: TEXT, ...CONNECT.options };
const CACHE = { ...ADAPTER, writeWait: ANY, onError: ANY };
const ENCODINGS = { keyEncoding: ANY, valueEncoding: ANY };
const OPENING = { createIfMissing: ANY, errorIfExists: ANY, passive: ANY };

export const CONSTRUCTORS = {
  // Keyv assigns its own namespace to the store, so a program may give both the same options.
  KeyvShiplog: { ...CONSTRUCTOR, options: { ...CACHE, namespace: ANY, ttl: TTL_OF_KEYV } },
  ShiplogStore: { ...CONSTRUCTOR, options: { ...CACHE, ttl: ANY } },
  ShiplogLevel: { ...CONSTRUCTOR, options: { ...ADAPTER, ...ENCODINGS, ...OPENING, rawBytes: ANY } },
  shiplogDriver: {
    options: { urls: ANY, ...CACHE, base: optional(STRING), ttl: ANY },
    hazards: CONSTRUCTOR.hazards,
    needsObject: true,
  },
} as const satisfies Table;

const KEYV_ENTRY = objectKindOf({
  options: { key: ANY, value: ANY, ttl: ANY },
  hazards: WRITING,
  refuses: 'hazards',
  needsObject: true,
});

export const KEYV = {
  get: { takes: { key: ANY } },
  getMany: { takes: { keys: ARRAY } },
  has: { takes: { key: ANY } },
  hasMany: { takes: { keys: ARRAY } },
  set: { takes: { key: ANY, value: ANY, ttl: NO_DRY_RUN }, hazards: WRITING },
  setMany: { takes: { entries: arrayOf(KEYV_ENTRY) }, hazards: WRITING },
  delete: { takes: { key: ANY }, hazards: ['condition'] },
  clear: { hazards: DELETING, refuses: 'hazards' },
  iterator: { takes: { namespace: optional(TEXT) }, hazards: ['selection'], throws: true },
} as const satisfies Table;

const SESSION_WRITE = {
  takes: { id: ANY, data: ANY, callback: CALLBACK },
  hazards: WRITING,
  throws: true,
} as const;
const ALL_SESSIONS = { takes: { callback: CALLBACK }, hazards: ['selection'], throws: true } as const;

export const SESSION_STORE = {
  get: { takes: { id: ANY, callback: CALLBACK }, throws: true },
  set: SESSION_WRITE,
  touch: SESSION_WRITE,
  destroy: { takes: { id: ANY, callback: CALLBACK }, hazards: ['condition'], throws: true },
  all: ALL_SESSIONS,
  length: ALL_SESSIONS,
  clear: { ...ALL_SESSIONS, hazards: DELETING, refuses: 'hazards' },
} as const satisfies Table;

const FOLDER = {
  takes: { folder: optional(TEXT) },
  options: { maxDepth: ANY },
  hazards: ['selection'],
} as const;

export const DRIVER = {
  hasItem: { takes: { key: TEXT } },
  getItem: { takes: { key: TEXT } },
  getMeta: { takes: { key: TEXT } },
  setItem: { takes: { key: TEXT, value: ANY }, options: { ttl: ANY }, hazards: WRITING, refuses: 'hazards' },
  // unstorage turns `setItem` of undefined into `removeItem`, with the same options.
  removeItem: {
    takes: { key: TEXT },
    options: { removeMeta: ANY, removeMata: ANY, ttl: ANY },
    hazards: ['condition'],
    refuses: 'hazards',
  },
  getKeys: FOLDER,
  clear: { ...FOLDER, options: {}, hazards: DELETING, refuses: 'hazards' },
  watch: { takes: { listener: FUNCTION }, hazards: ['selection'] },
  getInstance: { throws: true },
  dispose: { throws: true },
} as const satisfies Table;

const INTEGER = kind('an integer', Number.isInteger);
const LIMIT = optional(preferred('an integer', 'Level takes it for no limit', isLevelLimit));
/** A deletion that took a limit like `'10'` for none would remove the whole range. */
const DELETION_LIMIT: Kind = (limit, name) => {
  const count = Number.parseFloat(String(limit));
  if (count >= 0 && count < Infinity) INTEGER(limit, name);
  else LIMIT(limit, name);
};
const FLAG = optional(
  preferred('true or false', 'Level takes it for true', (value) => typeof value === 'boolean'),
);
/** A program's own options of a write reach Level's hooks and events, so none is refused. */
const LEVEL_WRITE = { options: { ...ENCODINGS, sync: ANY, sublevel: ANY }, hazards: WRITING };
const LEVEL_RANGE = { gt: ANY, gte: ANY, lt: ANY, lte: ANY, limit: LIMIT, reverse: ANY, snapshot: ANY };
const LEVEL_ITERATION = {
  options: { ...LEVEL_RANGE, ...ENCODINGS, keys: FLAG, values: FLAG, signal: ANY, highWaterMarkBytes: ANY },
  hazards: ['selection'],
  throws: true,
} as const;
const LEVEL_OPERATION = objectKindOf({
  ...LEVEL_WRITE,
  options: { type: ANY, key: ANY, value: ANY, ...LEVEL_WRITE.options },
});

/** abstract-level checks keys and values, and has further methods, which neither write nor take a range. */
export const LEVEL = {
  put: { ...LEVEL_WRITE, takes: { key: ANY, value: ANY } },
  del: { ...LEVEL_WRITE, takes: { key: ANY }, hazards: ['condition'] },
  batch: { ...LEVEL_WRITE, takes: { operations: ANY } },
  // The operations of a chained batch, with their options, pass only this method.
  _batch: { takes: { operations: arrayOf(LEVEL_OPERATION), options: NO_DRY_RUN } },
  clear: {
    options: { ...LEVEL_RANGE, ...ENCODINGS, limit: DELETION_LIMIT },
    hazards: DELETING,
    refuses: 'hazards',
  },
  iterator: LEVEL_ITERATION,
  keys: LEVEL_ITERATION,
  values: LEVEL_ITERATION,
} as const satisfies Table;

function isLevelLimit(value: unknown): boolean {
  return Number.isInteger(value) || value === Infinity;
}

function arrayOf(item: Kind): Kind {
  return (value, name) => {
    ARRAY(value, name);
    for (const each of value as readonly unknown[]) item(each, `an item of ${name}`);
  };
}

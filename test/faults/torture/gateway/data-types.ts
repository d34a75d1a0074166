/** The commands with which the campaign writes each type of Redis value, and what they mean. */
export type Command = readonly [name: keyof typeof EFFECTS, key: string, ...args: string[]];

/** A string counts as a collection with this one member, so that one judge serves all types. */
export const NO_MEMBER = '';
/** The value of each member of a set. */
export const PRESENT = '1';

export interface Place {
  readonly key: string;
  readonly member: string;
}

export interface DataType {
  readonly name: string;
  readonly assign: (place: Place, version: number) => Command;
  readonly remove: (place: Place) => Command;
  /** Adds 1. */
  readonly increment?: (place: Place) => Command;
}

export type Effect = { readonly type: DataType; readonly member: string } & (
  | { readonly kind: 'assign'; readonly value: string | null }
  | { readonly kind: 'increment' }
);

export const STRING: DataType = {
  name: 'string',
  assign: ({ key }, version) => ['SET', key, String(version)],
  remove: ({ key }) => ['DEL', key],
  increment: ({ key }) => ['INCR', key],
};

export const HASH: DataType = {
  name: 'hash',
  assign: ({ key, member }, version) => ['HSET', key, member, String(version)],
  remove: ({ key, member }) => ['HDEL', key, member],
  increment: ({ key, member }) => ['HINCRBY', key, member, '1'],
};

export const SET: DataType = {
  name: 'set',
  assign: ({ key, member }) => ['SADD', key, member],
  remove: ({ key, member }) => ['SREM', key, member],
};

export const SORTED_SET: DataType = {
  name: 'sorted set',
  assign: ({ key, member }, version) => ['ZADD', key, String(version), member],
  remove: ({ key, member }) => ['ZREM', key, member],
  increment: ({ key, member }) => ['ZINCRBY', key, '1', member],
};

export const DATA_TYPES: readonly DataType[] = [STRING, HASH, SET, SORTED_SET];

const EFFECTS = {
  SET: (value: string) => assigns(STRING, NO_MEMBER, value),
  DEL: () => assigns(STRING, NO_MEMBER, null),
  INCR: () => increments(STRING, NO_MEMBER),
  HSET: (field: string, value: string) => assigns(HASH, field, value),
  HDEL: (field: string) => assigns(HASH, field, null),
  HINCRBY: (field: string) => increments(HASH, field),
  SADD: (member: string) => assigns(SET, member, PRESENT),
  SREM: (member: string) => assigns(SET, member, null),
  ZADD: (score: string, member: string) => assigns(SORTED_SET, member, score),
  ZREM: (member: string) => assigns(SORTED_SET, member, null),
  ZINCRBY: (_amount: string, member: string) => increments(SORTED_SET, member),
};

export function effectOf([name, , ...args]: Command): Effect {
  const effect: (...args: string[]) => Effect = EFFECTS[name];
  return effect(...args);
}

function assigns(type: DataType, member: string, value: string | null): Effect {
  return { type, member, kind: 'assign', value };
}

function increments(type: DataType, member: string): Effect {
  return { type, member, kind: 'increment' };
}

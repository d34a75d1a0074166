import type { Words } from '../resp/command-parser.ts';
import { type Bytes, OK, type Reply, ReplyError } from '../resp/reply.ts';
import {
  type Arguments,
  type DataCommand,
  type DataCommands,
  type TimeUnit,
  allKeys,
  deadlineOf,
  parseInteger,
} from './command.ts';
import type { View } from '../transactions/view.ts';

const NO_KEY = -2;
const NO_DEADLINE = -1;

/** Each says whether a deadline may change. A key without one has the deadline Infinity here. */
const EXPIRE_CONDITIONS: Readonly<Record<string, (oldMs: number, newMs: number) => boolean>> = {
  NX: (oldMs) => oldMs === Infinity,
  XX: (oldMs) => oldMs !== Infinity,
  GT: (oldMs, newMs) => newMs > oldMs,
  LT: (oldMs, newMs) => newMs < oldMs,
};

const DELETE: DataCommand = {
  arity: -2,
  keys: allKeys,
  run: (view, keys) => keys.filter((key) => view.delete(key)).length,
};

export const KEY_COMMANDS: DataCommands = {
  del: DELETE,
  unlink: DELETE,
  exists: { arity: -2, keys: allKeys, run: (view, keys) => keys.filter((key) => view.get(key)).length },
  type: { arity: 2, run: (view, [key]) => ({ status: view.get(key) === undefined ? 'none' : 'string' }) },
  rename: { arity: 3, keys: allKeys, run: rename },
  expire: expireIn('EX'),
  pexpire: expireIn('PX'),
  expireat: expireIn('EXAT'),
  pexpireat: expireIn('PXAT'),
  persist: { arity: 2, run: persist },
  ttl: { arity: 2, run: (view, [key]) => timeLeft(view, key, 1_000) },
  pttl: { arity: 2, run: (view, [key]) => timeLeft(view, key, 1) },
};

function rename(view: View, [from, to]: Arguments): Reply {
  const entry = view.get(from);
  if (entry === undefined) throw new ReplyError('ERR no such key');
  if (from === to) return OK;
  view.delete(from);
  view.set(to, entry);
  return OK;
}

function expireIn(unit: TimeUnit): DataCommand {
  return {
    arity: -3,
    run(view, [key, time, ...options], name) {
      const conditions = parseConditions(options);
      const deadlineMs = deadlineOf(view, parseInteger(time), unit, name);
      const entry = view.get(key);
      if (entry === undefined) return 0;
      const oldMs = entry.deadlineMs ?? Infinity;
      if (!conditions.every((condition) => EXPIRE_CONDITIONS[condition]!(oldMs, deadlineMs))) return 0;
      view.set(key, { value: entry.value, deadlineMs });
      return 1;
    },
  };
}

function parseConditions(options: Words): readonly string[] {
  const unknown = options.find((option) => !(option.toUpperCase() in EXPIRE_CONDITIONS));
  if (unknown !== undefined) throw new ReplyError(`ERR Unsupported option ${unknown}`);
  const names = new Set(options.map((option) => option.toUpperCase()));
  if (names.has('NX') && names.size > 1) {
    throw new ReplyError('ERR NX and XX, GT or LT options at the same time are not compatible');
  }
  if (names.has('GT') && names.has('LT')) {
    throw new ReplyError('ERR GT and LT options at the same time are not compatible');
  }
  return [...names];
}

function persist(view: View, [key]: Arguments): Reply {
  const entry = view.get(key);
  if (entry?.deadlineMs === undefined) return 0;
  view.set(key, { value: entry.value });
  return 1;
}

function timeLeft(view: View, key: Bytes, unitMs: number): Reply {
  const entry = view.get(key);
  if (entry === undefined) return NO_KEY;
  return entry.deadlineMs === undefined ? NO_DEADLINE : Math.round((entry.deadlineMs - view.nowMs) / unitMs);
}

/**
 * Checks the arguments of public methods, for programs that have no type checker. A class describes its methods in
 * one table, and `guard` makes every call pass that description first. So a wrong call fails alone, before it is
 * combined with others. The node checks everything else.
 *
 * An option that a method does not know is refused if ignoring it could cost data (see `hazards.ts`). Any other
 * unknown option only gets a warning, because released programs may pass it.
 */
import { CodedError } from '../../base/coded-error.ts';
import { rejected } from '../errors.ts';
import { isBytes } from './bytes.ts';
import { type Hazard, adviceFor } from './hazards.ts';

/** Throws a ShiplogError if `value` is not of this kind. `name` is the name of the parameter or the option. */
export type Kind = (value: unknown, name: string) => void;
type Kinds = Readonly<Record<string, Kind>>;

export interface Signature {
  /** The parameters before the options, in their order. */
  readonly takes?: Kinds;
  /** The options, which are the last parameter. Each of them may be undefined. */
  readonly options?: Kinds;
  /** What a slip in a call could cost. A method with hazards also refuses surplus arguments. */
  readonly hazards?: readonly Hazard[];
  /** True if the method returns no promise, and so has to throw its refusal. */
  readonly throws?: true;
}

/** A table that lacks a public method of `Class` does not compile. */
export type Signatures<Class> = {
  readonly [Name in keyof Class & string as Class[Name] extends Method ? Name : never]: Signature;
};

type Method = (...given: never[]) => unknown;

/** A program that passes its data as options must not fill the log, or this set. */
const WARNINGS_MAX = 100;
const warnedNames = new Set<string>();

/** Replaces each described method of `target` with one that first checks its arguments. */
export function guard(target: object, signatures: Readonly<Record<string, Signature>>): void {
  for (const [name, signature] of Object.entries(signatures)) {
    const method = Reflect.get(target, name) as Method;
    const check = checkOf(name, signature);
    const guarded = function (this: unknown, ...given: unknown[]): unknown {
      try {
        check(given);
      } catch (error) {
        if (signature.throws) throw error;
        return rejected(error);
      }
      return Reflect.apply(method, this, given);
    };
    Object.defineProperties(guarded, { name: { value: name }, length: { value: method.length } });
    Object.defineProperty(target, name, { value: guarded, writable: true, configurable: true });
  }
}

/** Returns the check of a method's arguments. The check removes the arguments that stand for no options. */
export function checkOf(method: string, signature: Signature): (given: unknown[]) => void {
  const names = Object.keys(signature.takes ?? {});
  const kinds = Object.values(signature.takes ?? {});
  const count = names.length + (signature.options === undefined ? 0 : 1);
  return (given) => {
    if (names.length <= 1 && isCallOfLoop(given)) given.length = 1;
    for (let index = 0; index < kinds.length; index += 1) kinds[index]!(given[index], names[index]!);
    if (given.length <= names.length) return;
    if (signature.options !== undefined) {
      given[names.length] ??= undefined;
      checkOptions(method, signature, given[names.length]);
    }
    if (given.length <= count || signature.hazards === undefined) return;
    const surplus = given.slice(count).find((each) => each != null);
    if (surplus !== undefined) {
      refuse(`argument ${given.indexOf(surplus, count) + 1} of ${method}`, surplus, 'none');
    }
  };
}

function checkOptions(method: string, signature: Signature, given: unknown): void {
  if (given === undefined) return;
  const { options = {}, hazards = [] } = signature;
  if (!isRecord(given)) {
    const example = hazards.includes('selection') && 'prefix' in options ? " like { prefix: 'user/' }" : '';
    refuse(`the options argument of ${method}`, given, `an object${example}`);
  }
  for (const name of Object.keys(given)) {
    const value = given[name];
    if (value === undefined) continue;
    if (Object.hasOwn(options, name)) {
      options[name]!(value, name);
      continue;
    }
    const advice = adviceFor(name, Object.keys(options), hazards);
    if (advice !== undefined) {
      throw new CodedError('bad-request', `${method} has no option ${name}: ${advice}`);
    }
    warnOnce(method, name);
  }
}

/** Returns the kind of the values that pass `test`. `expected` describes them in the error message. */
export function kind(expected: string, test: (value: unknown) => boolean): Kind {
  return (value, name) => {
    if (!test(value)) refuse(name, value, expected);
  };
}

export function optional(required: Kind): Kind {
  return (value, name) => {
    if (value != null) required(value, name);
  };
}

/** Returns the kind of an object whose fields are checked like options, wherever that object stands. */
export function recordOf(signature: Signature): Kind {
  return (value, name) => checkOptions(name, signature, value);
}

/** The node, or the code that uses such a value, refuses a wrong one. */
export const ANY: Kind = () => {};
export const STRING = kind('a string', (value) => typeof value === 'string');
export const ARRAY = kind('an array', Array.isArray);
export const FUNCTION = kind('a function', (value) => typeof value === 'function');
export const DURATION = kind("a duration like '30s'", (value) => typeof value === 'string');
/** This is a part of a key. A number will do, and so will an id that has a `toString` of its own. */
export const TEXT = kind('a string', isText);

export const KEY: Kind = (key) => {
  if (typeof key !== 'string') {
    throw new CodedError('bad-key', `the key is ${typeOf(key)}, expected a string`);
  }
  if (key === '') throw new CodedError('bad-key', 'the key is empty, expected at least one character');
  if (!key.isWellFormed()) {
    throw new CodedError('bad-key', 'the key holds a lone surrogate, which no UTF-8 text can hold');
  }
};

export const VALUE: Kind = (value) => {
  if (typeof value !== 'string') {
    if (!isBytes(value)) refuse('the value', value, 'a string or a Uint8Array');
  } else if (!value.isWellFormed()) {
    throw new CodedError('bad-utf8', 'the value holds a lone surrogate, which no UTF-8 text can hold');
  }
};

export function isText(value: unknown): boolean {
  if (typeof value !== 'object') return ['string', 'number', 'bigint'].includes(typeof value);
  if (value === null || value instanceof RegExp) return false;
  const text = (value as { toString?(): string }).toString?.() ?? '';
  return text !== '' && !text.startsWith('[object ');
}

/** Returns true for the arguments that `map` and `forEach` give to a callback: an item, its index, and the list. */
function isCallOfLoop(given: readonly unknown[]): boolean {
  if (given.length !== 3) return false;
  const [item, index, list] = given;
  if (Array.isArray(list)) return typeof index === 'number' && list[index] === item;
  return list instanceof Set ? item === index : list instanceof Map && list.get(index) === item;
}

/** Returns false also for the objects that have no fields to read, and would thus pass for empty options. */
function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false;
  return !(Symbol.iterator in value || 'then' in value || value instanceof Date || value instanceof RegExp);
}

function warnOnce(method: string, name: string): void {
  if (warnedNames.has(name) || warnedNames.size >= WARNINGS_MAX) return;
  warnedNames.add(name);
  const message = `Shiplog: ${method} has no option ${name}, and ignores it`;
  if (typeof globalThis.process?.emitWarning === 'function') process.emitWarning(message);
  else console.warn(message);
}

function refuse(subject: string, value: unknown, expected: string): never {
  throw new CodedError('bad-request', `${subject} is ${typeOf(value)}, expected ${expected}`);
}

function typeOf(value: unknown): string {
  if (value == null || Number.isNaN(value)) return String(value);
  if (Array.isArray(value)) return 'an array';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}

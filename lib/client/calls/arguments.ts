/**
 * Checks the arguments of public methods, for programs that have no type checker. A class describes its methods in
 * one table, and `guard` makes every call pass that description first. So a wrong call fails alone, before it is
 * combined with others. The node checks everything else.
 *
 * A client's method that writes refuses an unknown option or a surplus argument, because it may be a lifetime, a
 * condition or a limit. Other methods ignore it with one warning: programs share one object of options among
 * libraries, and frameworks pass their own to adapters. `hazards.ts` recognizes the options that may cost data.
 */
import { CodedError } from '../../base/coded-error.ts';
import { rejected } from '../errors.ts';
import { warnOnce } from '../warnings.ts';
import { isBytes } from './bytes.ts';
import {
  type Hazard,
  adviceFor,
  asksForDryRun,
  isDryRunName,
  isMisplaced,
  misspeltOptionOf,
} from './hazards.ts';

/** Throws a ShiplogError if `value` is not of this kind. `name` is the name of the parameter or the option. */
export type Kind = (value: unknown, name: string) => void;
type Kinds = Readonly<Record<string, Kind>>;
type Fields = Readonly<Record<string, unknown>>;

export interface Signature {
  /** The parameters before the options, in their order. */
  readonly takes?: Kinds;
  /** The options, which are the last parameter. Each of them may be undefined. */
  readonly options?: Kinds;
  /** What a slip in a call could cost. A method with hazards also warns of surplus arguments. */
  readonly hazards?: readonly Hazard[];
  /**
   * The unknown options that the method refuses. `all` also covers surplus arguments. `hazards` spares a lifetime
   * beside `ttl`, as in `{ ttl, expirationTtl }`.
   */
  readonly refuses?: 'all' | 'hazards';
  /** True if the method refuses anything but an object in the place of its options. */
  readonly needsObject?: true;
  /** True if the method returns no promise, and so has to throw its refusal. */
  readonly throws?: true;
}

/** A table that lacks a public method of `Class` does not compile. */
export type Signatures<Class> = {
  readonly [Name in keyof Class & string as Class[Name] extends Method ? Name : never]: Signature;
};

type Method = (...given: never[]) => unknown;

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
  const optionsIndex = names.length;
  const checksSurplus = signature.hazards !== undefined;
  const isChange = signature.hazards?.includes('condition') === true;
  return (given) => {
    if (optionsIndex <= 2 && isCallOfLoop(given)) given.length = Math.max(1, optionsIndex);
    for (let index = 0; index < kinds.length; index += 1) kinds[index]!(given[index], names[index]!);
    if (given.length <= optionsIndex || (signature.options === undefined && !checksSurplus)) return;
    given[optionsIndex] = checkedOptions(method, signature, given[optionsIndex]);
    if (!checksSurplus) return;
    for (let index = optionsIndex + 1; index < given.length; index += 1) {
      if (isChange) NO_DRY_RUN(given[index], `argument ${index + 1} of ${method}`);
      if (given[index] == null) continue;
      const finding = `${method} takes no argument ${index + 1}`;
      if (signature.refuses === 'all') throw new CodedError('bad-request', finding);
      warnOnce(`${finding}, and ignores it`);
    }
  };
}

/** Returns the options, or undefined if the method has to ignore what stands in their place. */
function checkedOptions(method: string, signature: Signature, given: unknown): object | undefined {
  if (given == null) return undefined;
  const { options = {}, hazards = [] } = signature;
  if (!isRecord(given, options)) {
    const subject = `the options argument of ${method}`;
    const example = hazards.includes('selection') && 'prefix' in options ? " like { prefix: 'user/' }" : '';
    const expected = signature.options === undefined ? 'none' : `an object${example}`;
    if (signature.needsObject || signature.refuses === 'all' || isMisplaced(given, hazards)) {
      refuse(subject, given, expected);
    }
    warnOnce(`${mismatchOf(subject, given, expected)}, so it is ignored`);
    return undefined;
  }
  for (const name of Object.keys(given)) {
    const value = given[name];
    if (value === undefined) continue;
    if (Object.hasOwn(options, name)) options[name]!(value, name);
    else checkUnknownOption(method, signature, given, name);
  }
  return given;
}

function checkUnknownOption(method: string, signature: Signature, given: Fields, name: string): void {
  const { options = {}, hazards = [], refuses } = signature;
  if (isDryRunName(name) && hazards.includes('condition') && !('isDryRun' in options)) {
    return NO_DRY_RUN(given, `an option of ${method}`);
  }
  const finding = `${method} has no option ${name}`;
  const advice = adviceFor(name, Object.keys(options), hazards);
  if (refuses === 'all') {
    const known = Object.keys(options).join(', ') || 'none';
    throw new CodedError('bad-request', `${finding}: ${advice ?? `it takes ${known}`}`);
  }
  if (advice === undefined) return warnOnce(`${finding}, and ignores it`, name);
  const meant = misspeltOptionOf(name, hazards);
  if (meant !== undefined && meant in options && given[meant] === undefined && given[name]) {
    throw new CodedError('bad-request', `${finding}: use ${meant}`);
  }
  const isStatedToo =
    'ttl' in options && given['ttl'] != null && adviceFor(name, [], ['lifetime']) !== undefined;
  if (refuses === 'hazards' && !isStatedToo) throw new CodedError('bad-request', `${finding}: ${advice}`);
  warnOnce(`${finding}, and ignores it: ${advice}`);
}

/** Returns the kind of the values that pass `test`. `expected` describes them in the error message. */
export function kind(expected: string, test: (value: unknown) => boolean): Kind {
  return (value, name) => {
    if (!test(value)) refuse(name, value, expected);
  };
}

/** Works like `kind`, but only warns of other values. `outcome` says what the method does with them. */
export function preferred(expected: string, outcome: string, test: (value: unknown) => boolean): Kind {
  return (value, name) => {
    if (!test(value)) warnOnce(`${mismatchOf(name, value, expected)}, so ${outcome}`);
  };
}

export function optional(required: Kind): Kind {
  return (value, name) => {
    if (value != null) required(value, name);
  };
}

/** Returns the kind of an object whose fields are checked like options, wherever that object stands. */
export function objectKindOf(signature: Signature): Kind {
  return (value, name) => void checkedOptions(name, signature, value);
}

/** The node, or the code that uses such a value, refuses a wrong one. */
export const ANY: Kind = () => {};
export const NO_DRY_RUN: Kind = (value, name) => {
  if (asksForDryRun(value)) {
    throw new CodedError(
      'bad-request',
      `${name} asks for a dry run, but this call has no dry run; nothing was changed`,
    );
  }
};
export const STRING = kind('a string', (value) => typeof value === 'string');
export const ARRAY = kind('an array', Array.isArray);
export const FUNCTION = kind('a function', (value) => typeof value === 'function');
export const DURATION = kind("a duration like '30s'", (value) => typeof value === 'string');

/**
 * This is a part of a key. A number will do, and so will an id that has a `toString` of its own. Programs may
 * have stored keys with `undefined`, `null` or `true` in them, so those only cause a warning.
 */
export const TEXT: Kind = (value, name) => {
  if (isText(value)) return;
  if (value != null && typeof value !== 'boolean') refuse(name, value, 'a string');
  warnOnce(`${mismatchOf(name, value, 'a string')}, so it stands for the text "${String(value)}"`);
};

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
function isRecord(value: unknown, options: Kinds): value is Fields {
  if (typeof value !== 'object' || value === null) return false;
  const isOpaque =
    Symbol.iterator in value || 'then' in value || value instanceof Date || value instanceof RegExp;
  return !isOpaque || Object.keys(options).some((name) => Object.hasOwn(value, name));
}

function refuse(subject: string, value: unknown, expected: string): never {
  throw new CodedError('bad-request', mismatchOf(subject, value, expected));
}

function mismatchOf(subject: string, value: unknown, expected: string): string {
  return `${subject} is ${typeOf(value)}, expected ${expected}`;
}

function typeOf(value: unknown): string {
  if (value == null || Number.isNaN(value)) return String(value);
  if (Array.isArray(value)) return 'an array';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}

/** The parts of which random commands are made. */
import type { Key, Scene } from '../scene.ts';

/** A part is a fixed argument, or draws arguments for a command on the key `subject`. */
export type Part = string | ((scene: Scene, subject: Key) => readonly string[]);

/** Gives the arguments of each command, by its name. */
export type Generators = Readonly<Record<string, Part>>;

export function wordsOf(part: Part, scene: Scene, subject: Key): readonly string[] {
  return typeof part === 'string' ? [part] : part(scene, subject);
}

export function all(...parts: readonly Part[]): Part {
  return (scene, subject) => parts.flatMap((part) => wordsOf(part, scene, subject));
}

export function oneOf(...parts: readonly Part[]): Part {
  return (scene, subject) => wordsOf(scene.random.pick(parts), scene, subject);
}

/** Takes one of `mistakes` at the scene's rate. */
export function mostly(usual: Part, ...mistakes: readonly Part[]): Part {
  return (scene, subject) => wordsOf(scene.makesMistake() ? oneOf(...mistakes) : usual, scene, subject);
}

export const nothing = all();

export function maybe(part: Part): Part {
  return oneOf(nothing, part);
}

/** Repeats a part up to three times. Leaving it out is the mistake. */
export function some(part: Part): Part {
  return mostly(oneOf(part, part, all(part, part), all(part, part, part)), nothing);
}

/** Gives several commands the same arguments. */
export function each(names: string, ...parts: readonly Part[]): Generators {
  return Object.fromEntries(names.split(' ').map((name) => [name, all(...parts)]));
}

export const key: Part = (_scene, subject) => [subject.name];
export const anyKey: Part = ({ random, keys }) => [random.pick(keys).name];
export const keyOfSameKind = mostly(
  ({ random, keys }, subject) => [random.pick(keys.filter(({ kind }) => kind === subject.kind)).name],
  anyKey,
);

/** Draws keys behind their number. */
export const countedKeys = oneOf(
  all(mostly('1', '0', '9', 'x'), keyOfSameKind),
  all('2', keyOfSameKind, keyOfSameKind),
  all('3', keyOfSameKind, keyOfSameKind, keyOfSameKind),
);

const smallInteger: Part = ({ random }) => [String(random.below(1_000) - 100)];
const oddValue = oneOf('', 'text', '01', '+1', ' 1', '1.5', '\xff\r\n\0');
const extremeInteger = oneOf('9223372036854775807', '-9223372036854775808');
export const integer = mostly(oneOf(smallInteger, smallInteger, oneOf('0', '1')), oddValue, extremeInteger);
const text = oneOf(integer, oddValue);
export const value: Part = (scene, subject) =>
  wordsOf(subject.kind === 'text' ? text : integer, scene, subject);
/** A binary fraction has the same sums in decimal arithmetic as in Valkey's. */
export const fraction = mostly(oneOf('1', '-0.25', '.5', '2e2', '1.'), 'x', '', '1e');

/** Nothing wakes a blocked command during a round, so it waits only for a moment. */
export const timeout = mostly(oneOf('0.002', '1e-2'), '-1', 'x');

const FAR_UNIX_SECONDS = 4_000_000_000;

function time(fromSeconds: number, unitsPerSecond: number, ...mistakes: readonly string[]): Part {
  const usual: Part = (scene) => [String((fromSeconds + scene.nextLifetimeSeconds()) * unitsPerSecond)];
  return mostly(usual, '0', '-1', 'x', '1.5', ...mistakes);
}

export const seconds = time(0, 1, '9223372036854775807');
export const milliseconds = time(0, 1_000);
export const unixSeconds = time(FAR_UNIX_SECONDS, 1, '1');
export const unixMilliseconds = time(FAR_UNIX_SECONDS, 1_000, '1');

/** Which keys a request means by `prefix`, `from` and `before`. */
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';

export const RANGE_PARAMETERS = ['prefix', 'from', 'before'] as const;

/** Those parameters that are there. Each is a key or a part of one. @throws ShiplogError `bad-key`. */
export function textsOf<Name extends string>(asked: ReadonlyMap<string, string>, names: readonly Name[]): Partial<Record<Name, string>> {
  const texts: Partial<Record<Name, string>> = {};
  for (const name of names) {
    const text = asked.get(name);
    if (text === undefined) continue;
    const bytes = Buffer.byteLength(text);
    if (bytes > LIMITS.keyBytesMax) throw new ShiplogError('bad-key', `${name} is ${bytes} bytes long, expected at most ${LIMITS.keyBytesMax}, as keys are`);
    texts[name] = text;
  }
  return texts;
}

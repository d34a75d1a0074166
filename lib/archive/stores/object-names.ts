/** The names that a store accepts. They need no escaping in a URL, and can't lead out of a directory. */
import { assert } from '../../base/errors.ts';

/** No part of a name begins with a dot. A store may keep files of its own under such names. */
const NAME = /^[\w-][\w.-]*(\/[\w-][\w.-]*)*$/;

/** A listing leaves out what fails this test, because Shiplog has not stored it. */
export function isObjectName(name: string): boolean {
  return NAME.test(name);
}

export function assertObjectName(name: string): void {
  assert(isObjectName(name), `${JSON.stringify(name)} is not the name of an object`);
}

export function assertPrefix(prefix: string): void {
  assert(
    prefix === '' || (prefix.endsWith('/') && isObjectName(prefix.slice(0, -1))),
    `${JSON.stringify(prefix)} is not a prefix of objects`,
  );
}

export function byName(one: { readonly name: string }, other: { readonly name: string }): number {
  return one.name < other.name ? -1 : Number(one.name > other.name);
}

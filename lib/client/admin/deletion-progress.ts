/**
 * The number of keys that `deleteKeys` has deleted so far, and the position of the newest delete.
 *
 * It is an object that converts to its count, because some programs use it as a number. `===`, `typeof` and
 * a test for truth do not convert it, so prefer `deleted`.
 */
export type DeletionProgress = number & { readonly deleted: number; readonly position: string };

const NUMBER_METHODS = [
  'valueOf',
  'toString',
  'toLocaleString',
  'toFixed',
  'toExponential',
  'toPrecision',
] as const;

export function deletionProgress(deleted: number, position: string): DeletionProgress {
  const progress = { deleted, position };
  // The methods are not enumerable, so JSON and deep comparisons see a plain object with two members.
  for (const name of NUMBER_METHODS) {
    Object.defineProperty(progress, name, { value: deleted[name].bind(deleted) });
  }
  return progress as DeletionProgress;
}

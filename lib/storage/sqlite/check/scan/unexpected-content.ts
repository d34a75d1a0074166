/** Ends a scan. The file may be damaged, or may only use a part of SQLite's format that the scan does not know. */
export class UnexpectedContent extends Error {}

export function ensure(condition: boolean): asserts condition {
  if (!condition) throw new UnexpectedContent();
}

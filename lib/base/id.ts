/** Matches the id of a node, cluster, epoch or stream. An id is 128 random bits, written as 32 hex digits. */
export const ID = /^[0-9a-f]{32}$/;

export function isId(value: unknown): value is string {
  return typeof value === 'string' && ID.test(value);
}

import type { DataOperation } from '../protocol/operation.ts';
import type { RowContent } from '../protocol/row.ts';

/**
 * Returns by how many bytes of keys and values these operations together grow the table. It may be negative.
 * @param present returns a key's row as it is before the operations.
 */
export function growthOf(
  operations: readonly DataOperation[],
  present: (key: string) => RowContent | undefined,
): number {
  const lastOfKey = new Map(operations.map((operation) => [operation.key, operation]));
  let bytes = 0;
  for (const [key, last] of lastOfKey) {
    bytes += bytesOf(last.kind === 'put' ? last : undefined) - bytesOf(present(key));
  }
  return bytes;
}

function bytesOf(row: RowContent | undefined): number {
  return row === undefined ? 0 : Buffer.byteLength(row.key) + Buffer.byteLength(row.value);
}

import type { Operation } from '../../lib/base/operation.ts';
import { encodeOperations } from '../../lib/base/operation-codec.ts';

/** What a frame says of its operations. */
export function encoded(operations: readonly Operation[]): {
  readonly operationCount: number;
  readonly payloads: readonly Buffer[];
} {
  return { operationCount: operations.length, payloads: [encodeOperations(operations)] };
}

import type { Operation } from '../../lib/protocol/operation.ts';
import { encodeOperations } from '../../lib/protocol/operation-codec.ts';

/** What a frame says of its operations. */
export function encoded(operations: readonly Operation[]): {
  readonly operationCount: number;
  readonly payloads: readonly Buffer[];
} {
  return { operationCount: operations.length, payloads: [encodeOperations(operations)] };
}

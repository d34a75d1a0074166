/** Resolves the log's renewals by the rules of FORMAT.md, so that the other judges see puts. */
import { hash } from 'node:crypto';
import type { DecodedFrame, DecodedOperation } from '../../../support/second-decoder.ts';

export const RENEWED_PREFIX = 'renewed-';

export function isRenewed(key: string): boolean {
  return key.startsWith(RENEWED_PREFIX);
}

/**
 * @param frames a whole history, from its first frame.
 * @throws Error unless each renewal names the key's value, which an earlier frame of its epoch has put.
 */
export function withRenewedValues(frames: readonly DecodedFrame[]): readonly DecodedFrame[] {
  const puts = new Map<string, { readonly value: string | Buffer; readonly frame: DecodedFrame }>();
  const resolve = (operation: DecodedOperation, frame: DecodedFrame): DecodedOperation => {
    if (operation.kind === 'epoch-begin') puts.clear();
    if (operation.kind === 'delete') puts.delete(operation.key);
    if (operation.kind === 'put') puts.set(operation.key, { value: operation.value, frame });
    if (operation.kind !== 'renew') return operation;
    const { key, valueHash, expiresAtMs } = operation;
    const put = puts.get(key);
    if (put === undefined || put.frame === frame || !hash('sha256', put.value).startsWith(valueHash)) {
      throw new Error(`the frame at LSN ${frame.firstLsn} renews a value that ${key} does not have`);
    }
    return { kind: 'put', key, value: put.value, ...(expiresAtMs !== undefined && { expiresAtMs }) };
  };
  return frames.map((frame) => ({
    ...frame,
    operations: frame.operations.map((each) => resolve(each, frame)),
  }));
}

import type { ShiplogError } from '../../lib/base/errors.ts';
import type { DiskShortage } from '../../lib/storage/disk-reserve.ts';

/** Returns the shortage of a disk that has room for nothing but deletes. */
export function onlyDeletes(refusal: ShiplogError): Promise<DiskShortage> {
  return Promise.resolve({ refusal, hasRoom: () => false });
}

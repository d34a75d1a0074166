/**
 * The least that a durable write costs: the requests that came during one sync share the next. Nothing is
 * parsed, checked or read again.
 */
import { constants, openSync, write, writeSync } from 'node:fs';

/** The file is a ring of blocks that exist already, so that no sync changes metadata. */
const RING_BYTES = 4 * 1024 * 1024;

export type BareLog = (bytes: Buffer, onSynced: () => void) => void;

export function openBareLog(path: string): BareLog {
  const descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT | constants.O_DSYNC);
  writeSync(descriptor, Buffer.alloc(RING_BYTES));
  const waiting: { readonly bytes: Buffer; readonly onSynced: () => void }[] = [];
  let offset = 0;
  let isSyncing = false;

  const syncGroup = (): void => {
    const group = waiting.splice(0);
    isSyncing = group.length > 0;
    if (!isSyncing) return;
    const bytes = Buffer.concat(group.map((each) => each.bytes));
    if (offset + bytes.length > RING_BYTES) offset = 0;
    write(descriptor, bytes, 0, bytes.length, offset, (error) => {
      if (error !== null) throw error;
      offset += bytes.length;
      syncGroup();
      for (const { onSynced } of group) onSynced();
    });
  };

  return (bytes, onSynced) => {
    waiting.push({ bytes, onSynced });
    if (!isSyncing) setImmediate(syncGroup);
    isSyncing = true;
  };
}

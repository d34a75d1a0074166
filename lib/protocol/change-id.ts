/**
 * A range delete or an undo takes many batches, between which other clients write. Each of its operations
 * has the same request id in the log, the *change id*, so that a reader can tell them from those writes.
 *
 *   03 | serial number, 14 hex digits | LSN before the change, 16 hex digits
 */
const TAG = '03';
const SERIAL_DIGITS = 14;
const LSN_DIGITS = 16;

/** @param serial tells apart the changes that begin after the same LSN. */
export function changeIdOf(afterLsn: number, serial: number): string {
  return (
    TAG + serial.toString(16).padStart(SERIAL_DIGITS, '0') + afterLsn.toString(16).padStart(LSN_DIGITS, '0')
  );
}

export function isChangeId(requestId: string | undefined): requestId is string {
  return requestId?.startsWith(TAG) === true;
}

/** Returns an LSN that precedes all operations of the change. */
export function lsnBeforeChange(changeId: string): number {
  return Number.parseInt(changeId.slice(-LSN_DIGITS), 16);
}

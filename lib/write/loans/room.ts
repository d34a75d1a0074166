/** Shares the memory that the primary has for loans among its borrowers. */
import type { Account } from './account.ts';

/** All loans may exceed the room by this factor, so that a new borrower need not wait until others have shrunk. */
const OVERDRAFT = 1.25;

/** Returns the ids of the silent borrowers whose loans have to go, so that the rest fits. The longest silent go first. */
export function idsToClose(accounts: ReadonlyMap<string, Account>, roomBytes: number): readonly string[] {
  let excessBytes = bytesOf([...accounts.values()]) - roomBytes;
  const silent = [...accounts].filter(([, account]) => account.isSilent);
  const ids = [];
  for (const [id, account] of silent.sort(([, one], [, other]) => one.polledMs - other.polledMs)) {
    if (excessBytes <= 0) break;
    excessBytes -= account.bytes;
    ids.push(id);
  }
  return ids;
}

/** Returns the memory that a borrower's loans may take: an equal part of what the smaller borrowers leave. */
export function shareOf(account: Account, accounts: readonly Account[], roomBytes: number): number {
  const others = accounts.filter((other) => other !== account && !other.isSilent);
  let leftBytes = roomBytes;
  let sharerCount = others.length + 1;
  for (const { bytes } of others.sort((one, other) => one.bytes - other.bytes)) {
    if (bytes > leftBytes / sharerCount) break;
    leftBytes -= bytes;
    sharerCount -= 1;
  }
  // A gateway of release 0.31 does not shrink to its share, so the sum needs a bound of its own.
  const freeBytes = OVERDRAFT * roomBytes - bytesOf(accounts);
  return Math.floor(Math.min(leftBytes / sharerCount, account.bytes + freeBytes));
}

function bytesOf(accounts: readonly Account[]): number {
  return accounts.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** How a node states its write level to a peer, and how the peer judges it. */
import { ShiplogError } from '../../base/errors.ts';
import { oldReleaseMessage } from '../../protocol/old-release.ts';
import { OWN_WRITE_LEVEL } from '../../protocol/write-level.ts';

const LEVEL_HEADER = 'shiplog-write-level';

export const WRITE_LEVEL_HEADERS = { [LEVEL_HEADER]: String(OWN_WRITE_LEVEL) } as const;

/** Returns undefined if the request states no valid level. */
export function writeLevelIn(headers: Readonly<Record<string, string>>): number | undefined {
  const text = headers[LEVEL_HEADER];
  return text !== undefined && /^\d{1,4}$/.test(text) ? Number(text) : undefined;
}

export function isOutdated({ writeLevel = 0 }: { readonly writeLevel?: number | undefined }): boolean {
  return writeLevel < OWN_WRITE_LEVEL;
}

/** @param who names the node, as in `the node db2`. */
export function outdatedError(who: string): ShiplogError {
  return new ShiplogError('outdated-member', oldReleaseMessage(who));
}

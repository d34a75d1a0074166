/** Says when a primary may grant cache leases to gateways (see README.md). */
import { assert } from '../../../base/errors.ts';
import { CACHE_LEASE_MS } from '../../protocol/cache-lease-document.ts';
import type { CacheLeaseTerms } from './cache-lease-granter.ts';
import { LEASE_MS } from '../../../cluster/read-leases/step-lease.ts';
import type { ExtensionHost } from '../../../node/extension.ts';
import type { LeaseGranter } from '../../../cluster/read-leases/lease-granter.ts';

assert(CACHE_LEASE_MS <= LEASE_MS, "a successor waits out a gateway's lease as it does a replica's");

const MARK = { kind: 'note', facts: { hasLent: true } } as const;

export function cacheLeaseTermsOf(host: ExtensionHost): CacheLeaseTerms {
  const { role, members, directory, fullDisk, generation, keepsStep } = host;
  const readLeases = (): LeaseGranter | undefined => generation.downstream?.leases;
  return {
    isPrimary: () => role.state === 'primary',
    isOutwaited: () => members.all.length <= 1 || (keepsStep() && readLeases()?.recordedIds != null),
    isInStep: () => readLeases()?.isFollowed === true,
    minAppliedLsn: () => readLeases()?.minAppliedLsn ?? -1,
    hasMark: () => directory.identity.hasLent === true,
    ensureMark: () => {
      if (directory.identity.hasLent === true) return directory.hasSaved(MARK);
      fullDisk.trySaveInBackground('note that this node grants cache leases', () =>
        directory.changeIdentity(MARK),
      );
      return false;
    },
  };
}

/** Says when a primary may grant cache leases to gateways (redis/primary/cache-leases/README.md). */
import { assert } from '../../../base/errors.ts';
import { CACHE_LEASE_MS } from '../../protocol/cache-lease-document.ts';
import type { DataDirectory } from '../../../storage/directory/data-directory.ts';
import type { CacheLeaseTerms } from './cache-lease-granter.ts';
import type { FullDiskPolicy } from '../../../cluster/full-disk-policy.ts';
import type { MemberList } from '../../../cluster/membership/member-list.ts';
import type { Role } from '../../../cluster/role.ts';
import type { LeaseGranter } from '../../../cluster/read-leases/lease-granter.ts';
import { LEASE_MS } from '../../../cluster/read-leases/step-lease.ts';

assert(CACHE_LEASE_MS <= LEASE_MS, "a successor waits out a gateway's lease as it does a replica's");

export interface CacheLeaseTermsDependencies {
  readonly role: Pick<Role, 'state'>;
  readonly members: Pick<MemberList, 'all'>;
  readonly directory: Pick<DataDirectory, 'identity' | 'changeIdentity' | 'hasSaved'>;
  readonly fullDisk: FullDiskPolicy;
  readonly leases: () => LeaseGranter | undefined;
  readonly keepsStep: () => boolean;
}

const MARK = { kind: 'note', facts: { hasLent: true } } as const;

export function cacheLeaseTermsOf(dependencies: CacheLeaseTermsDependencies): CacheLeaseTerms {
  const { role, members, directory, fullDisk, leases, keepsStep } = dependencies;
  return {
    isPrimary: () => role.state === 'primary',
    isOutwaited: () => members.all.length <= 1 || (keepsStep() && leases()?.recordedIds != null),
    isInStep: () => leases()?.isFollowed === true,
    minAppliedLsn: () => leases()?.minAppliedLsn ?? -1,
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

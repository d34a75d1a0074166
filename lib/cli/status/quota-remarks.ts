/** Warns of quotas. They are no checks, because a full quota says nothing against a failover or an upgrade. */
import { readableBytes } from '../../base/readable-units.ts';
import { takesWrites } from '../../client/admin/find-primary.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import type { QuotaStatus } from '../../protocol/quota.ts';

const WARNING_PERCENT = 80;

export function remarksOnQuotas(statuses: readonly StatusDocument[]): readonly string[] {
  const leading = statuses.find(takesWrites) ?? statuses[0];
  if (leading === undefined) return [];
  const heirs = statuses.filter((status) => mayTakeOver(status, leading));
  return (leading.quotas ?? []).flatMap((quota) => [...remarksOnUse(quota), ...remarksOnHeirs(quota, heirs)]);
}

function mayTakeOver({ nodeId, clusterId }: StatusDocument, leading: StatusDocument): boolean {
  const follower = leading.followers.find((each) => each.nodeId === nodeId);
  return (
    clusterId !== null &&
    follower !== undefined &&
    follower.neverTakesOver !== true &&
    follower.readReplica !== true
  );
}

function remarksOnUse({ name, usedBytes, quotaBytes }: QuotaStatus): readonly string[] {
  const percent = Math.floor((100 * usedBytes) / quotaBytes);
  if (percent < WARNING_PERCENT) return [];
  const use = `the token ${name} uses ${percent}% of its quota of ${readableBytes(quotaBytes)}`;
  return [percent < 100 ? use : `${use}, and may add no data: delete keys, or raise the quota`];
}

function remarksOnHeirs(
  { name, quotaBytes }: QuotaStatus,
  heirs: readonly StatusDocument[],
): readonly string[] {
  return heirs
    .filter(({ quotas }) => quotas?.find((quota) => quota.name === name)?.quotaBytes !== quotaBytes)
    .map(
      (heir) => `${heir.name} has a different quota for the token ${name}, or none: compare the token files`,
    );
}

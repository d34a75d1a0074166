/** Says which health checks automatic failover and the archive depend on. */
import type { Check } from './check-document.ts';

export type Safeguard = 'failover' | 'archive';

/** Mixed versions are in neither list, because a rolling upgrade waits for a ready failover at each step. */
const CHECK_NAMES: Readonly<Record<Safeguard, RegExp>> = {
  failover: /^(failover|arbiter|witness|replication|certificates|table|table-lock|disk-.+)$/,
  archive: /^(archive.*|clock|table|disk-.+)$/,
};

/** Returns true if a node passes all the checks that the safeguard depends on. */
export function supports(checks: readonly Check[], safeguard: Safeguard): boolean {
  return checks.every(({ name, verdict }) => verdict === 'ok' || !CHECK_NAMES[safeguard].test(name));
}

/**
 * Takes away the rules under which a primary grants cache leases to gateways: see
 * lib/redis/primary/cache-leases/README.md.
 */
import type { SimulationPlan } from '../plan.ts';
import type { Edit, Mutant } from './mutant.ts';
import { WITH_ARBITER, drillPlan } from './plans.ts';

const ACCOUNT = 'redis/primary/cache-leases/account.ts';
const GRANTER = 'redis/primary/cache-leases/cache-lease-granter.ts';
const NEAR_CACHE = 'redis/gateway/near-cache/near-cache.ts';

/** Only the gateways have troubles. */
const CALM = {
  ...WITH_ARBITER,
  arbiter: {},
  thinkMs: 1_000,
  troubleMs: 30_000,
  faults: [],
} as const satisfies Partial<SimulationPlan>;

function mutantOf(
  name: string,
  story: string,
  edit: Edit,
  plan: Partial<SimulationPlan>,
  caughtAt: number,
): Mutant {
  return { name, bug: 'stale-cache', story, edits: [edit], plan: { ...plan, cachingGateways: 2 }, caughtAt };
}

export const CACHE_LEASE_MUTANTS: readonly Mutant[] = [
  mutantOf(
    'write-before-its-invalidation',
    'a write goes ahead before the gateway has confirmed its invalidation',
    { file: 'write/locks/lock-table.ts', from: 'if (open !== undefined)', to: 'if (false)' },
    CALM,
    3,
  ),
  mutantOf(
    'queued-key-leased',
    'the primary leases out a key whose write is still in the queue',
    { file: GRANTER, from: 'groupCommit.whenFlushed(decide)', to: 'decide()' },
    { ...CALM, diskMs: 30 },
    1,
  ),
  mutantOf(
    'changed-key-leased',
    'the primary leases out a key that has changed since the gateway read it',
    { file: GRANTER, from: 'return isUnchanged && isEverywhere', to: 'return isEverywhere' },
    CALM,
    1,
  ),
  mutantOf(
    'copies-outlive-a-failed-poll',
    'a gateway keeps its cached values after a failed poll',
    { file: NEAR_CACHE, from: 'this.#copies.clear();', to: '' },
    drillPlan('primary-killed'),
    11,
  ),
  mutantOf(
    'gateway-lease-counted-from-the-answer',
    'a gateway counts its lease from the answer, and not from the request',
    {
      file: NEAR_CACHE,
      from: 'this.#leaseEndsMs = sentMs + CACHE_LEASE_MS; this.#leaseEndsWallMs = sentWallMs + CACHE_LEASE_MS;',
      to: 'this.#leaseEndsMs = clock.monotonicMs() + CACHE_LEASE_MS; this.#leaseEndsWallMs = Infinity;',
    },
    CALM,
    2,
  ),
  mutantOf(
    'gateway-lease-outlasts-a-suspend',
    'a gateway ends its lease only by the monotonic clock',
    { file: NEAR_CACHE, from: '&& this.#options.clock.wallMs() < this.#leaseEndsWallMs', to: '' },
    CALM,
    9,
  ),
  mutantOf(
    'replaced-primary-grants-leases',
    'a primary that is out of sync grants leases',
    { file: GRANTER, from: '&& terms.isInStep()', to: '' },
    drillPlan('primary-cut-off'),
    1,
  ),
  mutantOf(
    'leases-forgotten-at-a-restart',
    'a restarted primary takes writes while the leases of its predecessor run',
    { file: GRANTER, from: 'if (terms.hasMark())', to: 'if (false)' },
    { ...CALM, faults: [['power-cut', 1]] },
    9,
  ),
  mutantOf(
    'handover-within-a-gateway-lease',
    'a primary hands over while a gateway has a lease',
    { file: GRANTER, from: 'leftMs > 0;', to: 'false;' },
    { ...CALM, actionMs: 2_000, actions: [['promote', 1]] },
    80,
  ),
  mutantOf(
    'no-invalidation-without-a-lease',
    'a gateway that has no lease is not told of a write',
    {
      file: ACCOUNT,
      from: 'if (uselessMs === Infinity)',
      to: 'if (uselessMs === Infinity && this.hasLease)',
    },
    CALM,
    1,
  ),
  mutantOf(
    'copy-outlives-its-deadline',
    'a gateway answers with the cached value of an expired key',
    { file: NEAR_CACHE, from: '|| this.#endsSoon(row, nowMs)', to: '' },
    CALM,
    1,
  ),
];

import type { ProfileName, SimulationPlan } from './plan.ts';

/** Returns the clients and faults that only a search adds, so that recorded seeds keep their runs. */
export function searchPlan(profile: ProfileName): Partial<SimulationPlan> {
  const plan = { renewingClients: 1, slowStarts: 0.2 };
  if (profile !== 'failover') return plan;
  return {
    ...plan,
    cachingGateways: 2,
    contendingGateways: 3,
    primaryShare: 0.6,
    fills: 'may-be-lost',
    judgesAge: true,
  };
}

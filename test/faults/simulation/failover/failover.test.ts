import { expect } from 'chai';
import { WITH_ARBITER } from '../mutants/plans.ts';
import { runSimulation } from '../simulation.ts';
import type { DrillName } from './drills.ts';
import { OUTAGES } from './strikes/outages.ts';
import { effort } from '../../../support/effort.ts';

const DRILLS = [...(Object.keys(OUTAGES) as DrillName[]), 'primary-disk-hangs'] as const;

describe('automatic failover, in the simulation', () => {
  for (const nodeCount of effort({ quick: [2], full: [2, 3] })) {
    it(`brings writes back after each kind of outage, and heals ${nodeCount} nodes without an operator`, async () => {
      const { violations, counters } = await runSimulation({
        seed: nodeCount,
        plan: {
          ...WITH_ARBITER,
          arbiter: { ...WITH_ARBITER.arbiter, drills: DRILLS },
          nodeCount,
          thinkMs: 400,
          troubleMs: 0,
          faults: [],
        },
      });
      expect(violations.map(({ code, message }) => `${code}: ${message}`)).to.deep.equal([]);
      expect(counters).to.include({ drills: DRILLS.length, takeovers: 11, switchovers: 1, interventions: 0 });
      expect(counters.locksHeld).to.be.above(10);
      expect(counters.readsInStep).to.be.above(200);
    });
  }

  it('is the same run for the same seed (slow)', async () => {
    const options = { seed: 5, profile: 'failover', plan: { troubleMs: 4_000 } } as const;
    expect((await runSimulation(options)).traceHash).to.equal((await runSimulation(options)).traceHash);
  });
});

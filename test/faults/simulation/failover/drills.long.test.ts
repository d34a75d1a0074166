import { expect } from 'chai';
import { drillPlan } from '../mutants/plans.ts';
import { runSimulation } from '../simulation.ts';
import { DRILLS } from './drills.ts';
import { OUTAGES } from './strikes/outages.ts';

describe('a simulated cluster with an arbiter', () => {
  // The regular suite has the outages.
  for (const drill of DRILLS.filter((name) => !(name in OUTAGES))) {
    it(`passes the drill ${drill}`, async () => {
      const { violations, counters } = await runSimulation({ seed: 1, plan: drillPlan(drill) });
      expect(violations.map(({ code, message }) => `${code}: ${message}`)).to.deep.equal([]);
      expect(counters).to.include({ drills: 1, interventions: 0 });
    });
  }
});

/** The recommended set-up, beside other replicated stores. */
import { measureDeployed } from '../deployed/measure.ts';
import { CHART_FILE, deployedChart, renderDeployed } from '../deployed/render.ts';
import type { Row } from './row.ts';

export const deployedPair: Row = {
  name: 'pair',
  heading: 'A pair as it is deployed',
  async run(rig) {
    const result = await measureDeployed(rig);
    return { lines: renderDeployed(result), plots: { [CHART_FILE]: deployedChart(result) } };
  },
};

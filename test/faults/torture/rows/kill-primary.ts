import { faultRow } from '../runner/fault-row.ts';

export const killPrimary = faultRow({
  name: 'kill-primary',
  summary: 'kill -9 of the primary under load, restart',
  requirements: [],
  rounds: { full: 1_000, release: 20, short: 2 },
  hasBulkKeys: true,
  fault: () => ({
    writersGoOn: false,
    strike: async ({ primary }) => {
      await primary.kill();
      return 'primary';
    },
    repair: (cluster) => cluster.spawnPrimary().ready(),
  }),
});

import { faultRow } from '../runner/fault-row.ts';

export const killReplica = faultRow({
  name: 'kill-replica',
  summary: 'kill -9 of the replica under load, restart while writes go on',
  requirements: [],
  rounds: { full: 500, release: 20, short: 0 },
  hasBulkKeys: true,
  fault: () => ({
    writersGoOn: true,
    strike: async ({ replica }) => {
      await replica.kill();
      return 'replica';
    },
    repair: (cluster) => cluster.spawnReplica().ready(),
  }),
});

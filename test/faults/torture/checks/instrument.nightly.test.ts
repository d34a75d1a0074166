import { expect } from 'chai';
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';

import { requires } from '../../../support/requires.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { runCampaign } from '../runner/campaign.ts';
import { directoriesOf } from '../rig/cluster.ts';
import { runFailoverCampaign } from '../runner/failover-campaign.ts';
import { type RowContext, lostOf } from '../runner/row.ts';
import { syncOrder } from '../rows/sync-order.ts';
import { Workbench } from '../rig/workbench.ts';

/** Loaded before the node: from then on, no sync of a file's data happens, and all are reported as done. */
const WITHOUT_SYNC = `data:text/javascript,
  import fs from 'node:fs';
  const { open } = fs;
  fs.open = (path, flags, ...rest) => open(path, flags & ~fs.constants.O_DSYNC, ...rest);
  fs.fdatasync = (descriptor, done) => setImmediate(done, null);`;

/** That all rows are clean means something only if a loss would have been seen. */
describe('the torture rig itself', function () {
  let workbench: Workbench;

  beforeEach(() => {
    workbench = Workbench.open();
  });

  afterEach(() => workbench.close());

  it('finds the writes of a round lost when both nodes come back with the data of the round before', async () => {
    const directories = directoriesOf(workbench);
    const result = await runCampaign(
      {
        firstRound: 1,
        rounds: 2,
        random: new SeededRandom(1),
        workbench,
        nodeEnvironment: process.env,
        onRound: () => {},
      },
      {
        writersGoOn: false,
        strike: async ({ primary, replica }, round) => {
          await Promise.all([primary.kill(), replica.kill()]);
          for (const directory of Object.values(directories)) {
            if (round === 1) {
              cpSync(directory, `${directory}-before`, { recursive: true });
            } else {
              rmSync(directory, { recursive: true });
              cpSync(`${directory}-before`, directory, { recursive: true });
            }
          }
          return 'primary';
        },
        repair: async (cluster) => {
          await cluster.spawnPrimary().ready();
          await cluster.spawnReplica().ready();
        },
      },
    );
    expect(result.rounds).to.equal(2);
    expect(lostOf(result.findings)).to.be.above(100);
    expect(result.findings.every(({ detail }) => detail.startsWith('on the primary: '))).to.equal(true);
  });

  it('finds a node that answers without a sync', async function () {
    requires(this, ...syncOrder.requirements);
    const nodeEnvironment = { ...process.env, NODE_OPTIONS: `--import="${WITHOUT_SYNC}"` };
    const result = await syncOrder.run({
      firstRound: 1,
      rounds: 1,
      random: new SeededRandom(1),
      workbench,
      nodeEnvironment,
      onRound: () => {},
    });
    expect(result.findings.length).to.equal(result.acknowledged).and.to.be.above(200);
    expect(result.findings[0]!.detail).to.equal('no sync came after its frame');
  });

  it('finds acknowledged writes lost that only a salvage file has, where a failover may leave none behind', async () => {
    const result = await runFailoverCampaign(contextOf(), {
      ack: 'local',
      mayBeSetAside: false,
      isCutOff: () => true,
    });
    expect(lostOf(result.findings)).to.equal(result.findings.length).and.to.be.above(10);
    expect(result.findings[0]!.detail).to.include('is only in a salvage file');
  });

  it('finds acknowledged writes lost where the salvage file is missing', async () => {
    const result = await runFailoverCampaign(contextOf(), {
      ack: 'local',
      mayBeSetAside: true,
      isCutOff: () => true,
      beforeJudging: ({ seats }) => {
        for (const { dataDirectory } of seats) {
          rmSync(join(dataDirectory, 'salvage'), { recursive: true, force: true });
        }
      },
    });
    expect(lostOf(result.findings)).to.equal(result.findings.length).and.to.be.above(10);
    expect(
      result.findings.some(({ detail }) => detail.includes('neither in the history nor in a salvage file')),
    ).to.equal(true);
  });

  function contextOf(): RowContext {
    return {
      firstRound: 1,
      rounds: 1,
      random: new SeededRandom(1),
      workbench,
      nodeEnvironment: process.env,
      onRound: () => {},
    };
  }
});

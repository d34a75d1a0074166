import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect } from 'chai';
import { shiplog } from '../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { freezePrimary } from '../support/freeze-primary.ts';
import { BusyProgram } from './busy-program.ts';

describe('a pair of real nodes with an arbiter', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let programs: readonly BusyProgram[] = [];

  beforeEach(async () => {
    cluster = await TestCluster.create();
    const arbiter = pathToFileURL(join(cluster.directory, 'arbiter')).href;
    [primary, replica] = await cluster.startPair({ arbiter });
    await eventually(async () => {
      const statuses = await Promise.all([primary.status(), replica.status()]);
      return statuses.every(({ failover }) => failover!.isPossible);
    });
  });
  afterEach(async () => {
    await Promise.all(programs.map((program) => program.stop()));
    await cluster.dispose();
  });

  for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
    it(`gives programs a pause and no error when the primary gets ${signal}`, async () => {
      programs = [
        new BusyProgram([primary.url, replica.url], 'both/'),
        new BusyProgram([replica.url], 'replica/'),
      ];
      await Promise.all(programs.map((program) => program.untilProgress()));
      await freezePrimary({ primary, replica, arbiterDirectory: join(cluster.directory, 'arbiter') });
      primary.signal(signal);
      await Promise.all(programs.map((program) => program.untilProgress()));
      for (const program of programs) await program.stopAndCheck();
      expect((await replica.status()).role).to.equal('primary');
    });
  }

  it('takes a pause and its end from the command line, and then hands over at SIGTERM', async () => {
    expect((await shiplog(['failover', 'pause', '--url', replica.url])).code).to.equal(0);
    expect((await shiplog(['status', primary.url])).stderr).to.include('shiplog failover resume');
    expect((await primary.request('GET', '/metrics')).body).to.include(
      'shiplog_failover_obstacle{kind="paused"} 1',
    );
    expect((await shiplog(['failover', 'resume', '--url', primary.url])).code).to.equal(0);
    await eventually(async () =>
      (await shiplog(['status', primary.url])).stderr.includes('failover is ready'),
    );
    expect(await primary.stop()).to.equal(0);
    expect((await replica.status()).role).to.equal('primary');
  });
});

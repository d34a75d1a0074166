import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { checkOut, isInHistory, releases } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';

/** This release knows neither early streaming nor renewals without their values. */
const RELEASE = releases().find(({ version }) => version === '0.25.0')!;
const SESSION = 's'.repeat(4_000);
const WRITE_PAUSE_MS = 50;

describe(`a pair of ${RELEASE.version} with an arbiter`, () => {
  const acknowledgedKeys: string[] = [];
  let cluster: TestCluster;
  let previous: string;
  let nodes: readonly [NodeProcess, NodeProcess];

  before(async function () {
    if (!isInHistory(RELEASE)) {
      skipNaming(this, `needs commit ${RELEASE.commit}, which a shallow clone lacks`);
    }
    cluster = await TestCluster.create();
    previous = checkOut(RELEASE, join(cluster.directory, 'previous'));
    const flags = { arbiter: `file://${cluster.directory}/arbiter`, 'ack-default': 'step' };
    const first = await cluster.start('a', flags, previous);
    nodes = [first, await cluster.start('b', { ...flags, follow: first.url }, previous)];
    await untilReady();
  });
  after(() => cluster?.dispose());

  it('upgrades, goes back and upgrades again under writes, and has no way back once finished', async () => {
    await underWrites(async () => {
      await install(LAUNCHER);
      await untilStreamedEarly();
      // Until the upgrade is finished, a touch still logs its value.
      await touchSession();
      await install(previous);
      await install(LAUNCHER);
      await untilStreamedEarly();
    });
    const finishes = await Promise.all(nodes.map((node) => node.request('POST', '/admin/upgrade/finish')));
    expect(finishes.filter(({ status }) => status === 200)).to.have.length(1);
    await touchSession();

    for (const node of nodes) expect(await node.stop()).to.equal(0);
    for (const node of nodes) {
      node.program = previous;
      node.launch();
      expect(await node.exited, node.stderr).to.equal(70);
      expect(node.stderr).to.match(/newer|later/);
      node.program = LAUNCHER;
    }

    await Promise.all(nodes.map((node) => node.restart()));
    await untilReady();
    for (const node of nodes) {
      expect(await node.get('session')).to.equal(SESSION);
      for (const key of acknowledgedKeys) expect(await node.get(key)).to.equal(key);
    }
  });

  async function underWrites(act: () => Promise<void>): Promise<void> {
    const done = new AbortController();
    const writers = nodes.map(async (node) => {
      for (let count = 0; !done.signal.aborted; count += 1) {
        const key = `${node.name}-${count}`;
        // A node that is restarting refuses the connection.
        const answer = await node.request('POST', `/set/${key}`, { body: key }).catch(() => undefined);
        if (answer?.status === 200) acknowledgedKeys.push(key);
        await sleep(WRITE_PAUSE_MS);
      }
    });
    try {
      await act();
    } finally {
      done.abort();
      await Promise.all(writers);
    }
  }

  /** Restarts one node after the other with this program. The pair takes writes after each restart. */
  async function install(program: string): Promise<void> {
    for (const node of nodes) {
      expect(await node.stop()).to.equal(0);
      node.program = program;
      await node.restart();
      await untilReady();
      const enough = acknowledgedKeys.length + 10;
      await eventually(async () => acknowledgedKeys.length >= enough);
    }
  }

  function untilReady(): Promise<void> {
    return eventually(async () => {
      const statuses = await Promise.all(nodes.map((node) => node.status()));
      return statuses.every(({ inStep, failover }) => inStep && failover!.isPossible);
    });
  }

  function untilStreamedEarly(): Promise<void> {
    return eventually(async () => {
      const answers = await Promise.all(nodes.map((node) => node.request('GET', '/metrics')));
      return answers.some(({ body }) => /^shiplog_groups_streamed_early_total\S* [1-9]/m.test(body));
    });
  }

  async function touchSession(): Promise<void> {
    await nodes[0].set('session', SESSION);
    expect((await nodes[0].request('POST', '/touch/session?ttl=1h&ack=all')).status).to.equal(200);
  }
});

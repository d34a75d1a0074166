import { expect } from 'chai';
import { checkOf } from '../../node/checks/verdicts.ts';
import type { SalvageHeader } from '../../../lib/cluster/salvage/salvage-file.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import {
  FaultyFile,
  end,
  promote,
  threeNodes,
  threeNodesWithData,
  untilEqual,
  withIsolatedPrimary,
} from './three-nodes.ts';
import { executeSingle } from '../../support/execute.ts';

describe('a change of the primary', () => {
  for (const name of ['node.json', 'members.json', 'promises.json']) {
    it(`waits for disk space if the epoch has begun and ${name} cannot be written`, async () => {
      const file = new FaultyFile();
      const { cluster, a, b, c } = await threeNodesWithData({}, file.disk);
      b.logger = {
        ...SILENT_LOGGER,
        info: (message) => void (message === 'opening an epoch' && (file.failing = name)),
      };
      const promoting = promote(cluster, b);
      await cluster.clock.advance(5_000);
      file.failing = undefined;
      expect(await promoting).to.include({ type: 'promoted', kind: 'switchover' });
      await untilEqual(cluster, a, b, c);
      await cluster.clock.until(
        executeSingle(b.node.writes, { kind: 'put', key: 'paid', value: 'yes' }, {}, { ack: 2 }),
      );
      await cluster.stopAll();
    });
  }

  it('switches over without losing a write, and all others follow the new primary', async () => {
    const { cluster, a, b, c } = await threeNodes();
    await a.fill(100);
    const late = Array.from({ length: 20 }, (_, index) => a.put(`late${index}`, 'x'));
    const roles = new Set<string>();
    cluster.network.faultOf = () => {
      roles.add(`${a.node.report.status().state} ${a.node.report.status().role}`);
      return undefined;
    };
    const outcome = await promote(cluster, b);
    expect([...roles])
      .to.include.members(['primary primary', 'handed-over replica'])
      .and.not.include('handed-over primary');
    cluster.network.faultOf = () => undefined;
    expect(outcome).to.include({ type: 'promoted', kind: 'switchover', url: b.url });
    const settled = await cluster.clock.until(Promise.allSettled(late));
    await cluster.clock.untilTrue(
      () => a.node.report.status().state === 'following' && c.node.report.status().upstream?.url === b.url,
    );
    await cluster.clock.until(b.put('after', 'y'));
    await untilEqual(cluster, a, b, c);
    for (const [index, each] of settled.entries()) {
      if (each.status === 'fulfilled') expect(a.get(`late${index}`)).to.equal('x');
    }
    expect([a, b, c].map((machine) => machine.get('after'))).to.deep.equal(['y', 'y', 'y']);
    expect(b.node.report.status().epoch!.number).to.equal(2);
    await cluster.stopAll();
  });

  it('fails over to a replica when the primary is gone, and refuses while its stream is alive', async () => {
    const { cluster, a, b, c } = await threeNodes();
    await a.fill(50);
    await untilEqual(cluster, a, b, c);
    cluster.network.partition(a.url, b.url);
    const refused = await promote(cluster, b);
    expect(refused).to.include({ type: 'refused', code: 'promotion-refused' });
    cluster.network.heal();
    a.crash();
    await cluster.clock.advance(5_000);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await cluster.clock.until(b.put('after', 'y'));
    await untilEqual(cluster, b, c);
    expect(c.get('after')).to.equal('y');
    await cluster.stopAll();
  });

  it('fences an old primary that comes back, sets its own writes aside, and lets it follow', async () => {
    const { cluster, a, b, c } = await withIsolatedPrimary();
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'failover' });
    await cluster.clock.until(b.put('alone', 'there'));
    cluster.network.heal();
    await cluster.clock.untilTrue(() => a.node.report.status().state === 'following');
    await untilEqual(cluster, a, b, c);
    expect(a.get('alone')).to.equal('there');
    const [name] = a.node.report.status().salvage;
    const text = a.disk.contents('/data/node/salvage').get(name!)!.toString('utf8');
    expect(text).to.contain('"key":"alone","value":"only here"');
    const header = JSON.parse(text.split('\n')[0]!) as SalvageHeader;
    const { id, number } = b.node.report.status().epoch!;
    expect(header.openedEpoch).to.deep.equal({ number, id });
    expect(header.reason).to.match(/^. \(http:\/\/.\) (holds|has opened) epoch 2/);
    expect(checkOf(a, 'salvage')).to.include({ verdict: 'failed' });
    await a.disk.makeDirectory('/data/node/salvage/done');
    await a.disk.rename(`/data/node/salvage/${name}`, `/data/node/salvage/done/${name}`);
    expect((await cluster.clock.until(a.node.report.freshStatus())).salvage).to.deep.equal([]);
    expect(checkOf(a, 'salvage')).to.include({ verdict: 'ok' });
    await cluster.stopAll();
  });

  it('is fenced after a restart with its old configuration before it takes a write', async () => {
    const { cluster, a, b, c } = await threeNodesWithData();
    a.crash();
    await cluster.clock.advance(5_000);
    await promote(cluster, b);
    const states: string[] = [];
    const complaints: string[] = [];
    a.logger = {
      ...SILENT_LOGGER,
      warn: (message) => complaints.push(`warn: ${message}`),
      error: (message) => complaints.push(`error: ${message}`),
    };
    const starting = a.starting();
    await cluster.clock.until(starting);
    states.push(a.node.report.status().state);
    await cluster.clock.untilTrue(() => a.node.report.status().state === 'following');
    expect(states).to.not.include('primary');
    expect(complaints).to.deep.equal([
      'warn: this node is fenced: it acknowledges nothing more, ' +
        'and follows the new primary by itself once it has found it',
    ]);
    await untilEqual(cluster, a, b, c);
    expect(a.node.report.status().upstream!.url).to.equal(b.url);
    await cluster.stopAll();
  });

  it('names the better node if the target is behind it', async () => {
    const { cluster, a, b, c } = await threeNodes();
    cluster.network.partition(a.url, b.url);
    await a.fill(30);
    await cluster.clock.untilTrue(() => end(c) === end(a));
    a.crash();
    cluster.network.heal();
    await cluster.clock.advance(15_000);
    const refused = await promote(cluster, b);
    expect(refused).to.include({ type: 'refused', betterUrl: c.url, command: `bin/promote ${c.url}` });
    expect(await promote(cluster, c)).to.include({ type: 'promoted' });
    await untilEqual(cluster, b, c);
    await cluster.stopAll();
  });

  it('needs every vote, because an unreachable replica may be ahead', async () => {
    const { cluster, a, b, c } = await threeNodes();
    await a.fill(5);
    a.crash();
    c.crash();
    await cluster.clock.advance(5_000);
    expect(await promote(cluster, b)).to.include({ type: 'refused', code: 'promotion-refused' });
    expect(b.node.report.status().promise).to.equal(null);
    expect(await promote(cluster, b, { force: true, acceptLoss: 'unknown' })).to.include({
      type: 'promoted',
      kind: 'forced',
    });
    await cluster.stopAll();
  });

  it('takes writes again when the target gave the switchover up', async () => {
    const { cluster, a, b, c } = await threeNodes();
    await a.fill(5);
    await untilEqual(cluster, a, b, c);
    // The target is asked for its state, and hears nothing of the log any more.
    cluster.network.faultOf = ({ target, to }) =>
      to === a.url && target === '/peer/handover' ? { loseAnswer: true } : undefined;
    const promoting = promote(cluster, b);
    await cluster.clock.untilTrue(() => a.node.report.status().state !== 'primary');
    b.crash();
    promoting.catch(() => {});
    cluster.network.faultOf = () => undefined;
    await b.start();
    await cluster.clock.untilTrue(() =>
      [a, b].some((machine) => machine.node.report.status().state === 'primary'),
    );
    const primary = a.node.report.status().state === 'primary' ? a : b;
    await cluster.clock.until(primary.put('again', 'z'));
    await untilEqual(cluster, a, b, c);
    expect(c.get('again')).to.equal('z');
    await cluster.stopAll();
  });

  it('stops a replica that holds what a forced promotion gave up, also after a restart, until an operator allows it', async () => {
    const { cluster, a, b, c } = await threeNodes();
    await a.fill(5);
    await untilEqual(cluster, a, b, c);
    cluster.network.partition(a.url, b.url);
    cluster.network.partition(b.url, c.url);
    await a.fill(3, 'more');
    await cluster.clock.untilTrue(() => c.get('more2') !== undefined);
    await cluster.clock.advance(15_000);
    a.crash();
    expect(await promote(cluster, b, { force: true, acceptLoss: 'unknown' })).to.include({
      type: 'promoted',
      kind: 'forced',
    });
    cluster.network.heal();
    await cluster.clock.untilTrue(() => c.node.report.status().state === 'diverged');
    expect(() => c.get('more2'))
      .to.throw('this node did not write as a primary')
      .with.property('code', 'not-ready');
    await c.stop();
    await c.start();
    await cluster.clock.advance(5_000);
    expect(c.node.report.status().state).to.equal('diverged');
    await cluster.clock.until(c.node.admin.rejoin());
    await untilEqual(cluster, b, c);
    expect(c.get('more2')).to.equal(undefined);
    expect(c.node.report.status().salvage).to.have.lengthOf(1);
    await cluster.stopAll();
  });

  it('takes no write after the end of its epoch, whatever happens next', async () => {
    const { cluster, a, b, c } = await threeNodes();
    await a.fill(5);
    await untilEqual(cluster, a, b, c);
    cluster.network.faultOf = ({ target, to }) =>
      to === a.url && target === '/peer/handover' ? { loseAnswer: true } : undefined;
    promote(cluster, b).catch(() => {});
    await cluster.clock.untilTrue(() => a.node.report.status().state === 'handed-over');
    b.crash();
    c.crash();
    a.crash({ survives: 'nothing' });
    await a.start();
    await cluster.clock.advance(30_000);
    expect(a.node.report.status().state).to.equal('handed-over');
    // Whoever asks for the primary must not be sent here.
    expect(a.node.report.status().role).to.equal('replica');
    expect(a.metrics.gauges().isPrimary).to.equal(false);
    expect(a.node.report.health().ok).to.equal(true);
    expect(a.node.report.readiness().ok).to.equal(false);
    const refused = await cluster.clock.until(
      a.put('late', 'x').then(
        () => 'written',
        (error: { code: string }) => error.code,
      ),
    );
    expect(refused).to.equal('not-primary');
    await cluster.stopAll();
  });

  it('keeps the new primary from reporting its former followers', async () => {
    const { cluster, a, b, c } = await threeNodes();
    const away = ({ node }: Machine): string[] =>
      node.report.status().followers.flatMap(({ name, connected }) => (connected ? [] : [name]));
    const d = cluster.machine('d', { follow: b.url });
    await d.start();
    await untilEqual(cluster, a, b, c, d);
    await d.stop();
    // d followed b while that was a replica.
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    await b.fill(10);
    await untilEqual(cluster, a, b, c);
    expect(away(b)).to.deep.equal([]);
    await c.stop();
    // c went with more than it had when it followed a.
    expect(await promote(cluster, a)).to.include({ type: 'promoted', kind: 'switchover' });
    await untilEqual(cluster, a, b);
    expect(away(a)).to.deep.equal([]);
    await cluster.stopAll();
  });

  it('keeps a promoted replica primary after a restart with its old configuration', async () => {
    const { cluster, a, b, c } = await threeNodes();
    await a.fill(5);
    await promote(cluster, b);
    await cluster.clock.untilTrue(
      () => a.node.report.status().state === 'following' && c.node.report.status().upstream?.url === b.url,
    );
    await b.stop();
    await b.start();
    await cluster.clock.untilTrue(() => b.node.report.status().state === 'primary');
    await cluster.clock.until(b.put('still', '1'));
    await untilEqual(cluster, a, b, c);
    await cluster.stopAll();
  });
});

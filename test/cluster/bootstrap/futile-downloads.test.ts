import { expect } from 'chai';
import { restore, spy, stub } from 'sinon';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { checkOf } from '../../node/checks/verdicts.ts';
import { type Machine, MemoryCluster, handlerOf } from '../../support/memory-cluster.ts';

describe("a joining node that can't open the snapshot", () => {
  /** How the node `b` states its write level: truthfully, or as an earlier release. */
  let levels: { readonly snapshot?: string; readonly log: string } | undefined;
  let cluster: MemoryCluster;
  let a: Machine;
  let b: Machine;
  const [info, warn] = [spy(), spy()];

  beforeEach(async () => {
    levels = undefined;
    for (const log of [info, warn]) log.resetHistory();
    cluster = new MemoryCluster(1, (node) => (request) => {
      if (levels === undefined) return handlerOf(node)(request);
      const { 'shiplog-write-level': _, ...headers } = request.headers;
      const level = request.target.startsWith('/snapshot') ? levels.snapshot : levels.log;
      return handlerOf(node)({
        ...request,
        headers: { ...headers, ...(level && { 'shiplog-write-level': level }) },
      });
    });
    a = cluster.machine('a');
    await a.start();
    await cluster.clock.until(a.node.admin.finishUpgrade());
    await cluster.clock.advance(5_000);
    b = cluster.machine('b', { follow: a.url });
    b.logger = { ...SILENT_LOGGER, info, warn };
    const refusal = new ShiplogError('data-directory-invalid', 'the file has format 13');
    stub(b.stores, 'newVerifier').returns({
      verify: () => sleep(cluster.clock, 100).then(() => Promise.reject(refusal)),
      close: () => Promise.resolve(),
    });
  });
  afterEach(async () => {
    restore();
    await cluster.stopAll();
  });

  const downloadCount = (): number =>
    info.args.filter(([message]) => message === 'the snapshot is complete').length;
  const refusalCount = (): number =>
    warn.args.filter(
      ([message, fields]) =>
        String(message).startsWith('can not fetch') && JSON.stringify(fields).includes('upgrade this node'),
    ).length;

  it('downloads it less and less often', async () => {
    await b.start();
    await cluster.clock.advance(60_000);
    expect(downloadCount()).to.be.within(4, 8);
  });

  it('is refused once, before any download, if it states an older write level', async () => {
    levels = { snapshot: '11', log: '11' };
    await b.start();
    await cluster.clock.advance(60_000);
    expect([downloadCount(), refusalCount()]).to.deep.equal([0, 1]);
  });

  it('is refused after one download if it states its level only for the log, and joins once it is upgraded', async () => {
    levels = { log: '11' };
    await b.start();
    await cluster.clock.advance(55_000);
    expect([downloadCount(), refusalCount()]).to.deep.equal([1, 1]);
    await cluster.clock.advance(115_000);
    expect(downloadCount()).to.equal(2);
    expect(checkOf(a, 'log-format')!.cause).to.include('too new for b');

    await b.stop();
    restore();
    levels = undefined;
    await b.start();
    await cluster.clock.untilTrue(() => b.node.report.health().ok, 5_000);
    expect(checkOf(a, 'log-format')).to.include({ verdict: 'ok' });
  });

  it('delays no node that states its level only for the log, and is new enough', async () => {
    restore();
    levels = { log: '13' };
    for (const machine of [b, cluster.machine('c', { follow: a.url })]) {
      await machine.start();
      await cluster.clock.untilTrue(() => machine.node.report.health().ok, 5_000);
    }
    expect(refusalCount()).to.equal(0);
  });
});

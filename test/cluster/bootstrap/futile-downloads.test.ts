import { expect } from 'chai';
import { restore, spy, stub } from 'sinon';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';

describe("a joining node that can't open the snapshot", () => {
  let cluster: MemoryCluster;
  let b: Machine;
  const info = spy();

  beforeEach(async () => {
    cluster = new MemoryCluster();
    const a = cluster.machine('a');
    await a.start();
    await cluster.clock.advance(5_000);
    b = cluster.machine('b', { follow: a.url });
    b.logger = { ...SILENT_LOGGER, info };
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

  it('downloads it less and less often', async () => {
    await b.start();
    await cluster.clock.advance(60_000);
    expect(downloadCount()).to.be.within(4, 8);
  });
});

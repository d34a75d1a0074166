import { join } from 'node:path';
import { expect } from 'chai';
import { pageKeyOf, pageIndexIn } from '../../../lib/protocol/pages.ts';
import { shiplog } from '../../cli/shiplog-process.ts';
import { startLocalGateway } from '../../redis/local-gateway.ts';
import { Wire } from '../../redis/wire.ts';
import { TestCluster, eventually } from '../../support/cluster.ts';
import { type Release, checkOut, isInHistory } from '../../support/previous-version.ts';
import { skipNaming } from '../../support/requires.ts';

/** Its nodes know pages, but neither lists nor streams. */
const EARLIER: Release = { version: '0.32.0', commit: '5b2aa2ba' };

describe(`a node of ${EARLIER.version} behind a gateway of this release`, () => {
  it('keeps the pages of lists and streams, and sweeps those of a deleted list', async function () {
    if (!isInHistory(EARLIER)) {
      skipNaming(this, `needs commit ${EARLIER.commit}, which a shallow clone lacks`);
    }
    const cluster = await TestCluster.create();
    await using _ = { [Symbol.asyncDispose]: () => cluster.dispose() };
    const node = await cluster.start('node', {}, checkOut(EARLIER, join(cluster.directory, 'earlier')));
    await using gateway = await startLocalGateway([node]);
    using wire = new Wire(gateway.port);
    const jobs = Array.from({ length: 1_000 }, (_unused, index) => String(index).padStart(200, 'x'));
    await wire.pipeline([
      ...jobs.map((job) => ['xadd', 'stream', '*', 'job', job]),
      ['rpush', 'list', ...jobs],
      ['ltrim', 'list', '400', '-1'],
      ['rpush', 'deleted', ...jobs],
    ]);

    const hasDeletedPages = async () =>
      (await node.request('GET', '/keys?prefix=redis/0/deleted&pages=true')).body.includes('-page-');
    expect(await hasDeletedPages()).to.equal(true);
    await wire.call('del', 'deleted');
    await eventually(async () => !(await hasDeletedPages()), 40_000);
    const [id] = pageIndexIn((await node.get('redis/0/list'))!)!.entries[0]!;
    const page = encodeURIComponent(pageKeyOf('redis/0/list', id));
    expect((await node.request('DELETE', `/del/${page}`)).body).to.include('damages-collection');

    // A new gateway has no page in its cache.
    await using second = await startLocalGateway([node]);
    using reader = new Wire(second.port);
    const listed = await reader.call('lrange', 'list', '0', '-1');
    expect(listed.match(/x+\d+/g), listed.slice(0, 200)).to.deep.equal(jobs.slice(400));
    expect((await reader.call('xrange', 'stream', '-', '+')).match(/x+\d+/g)).to.deep.equal(jobs);
    await node.stop();
    expect((await shiplog(['verify', node.dataDirectory])).code).to.equal(0);
  }).timeout(90_000);
});

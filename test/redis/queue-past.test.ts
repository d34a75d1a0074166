/** Earlier states of queues (lib/redis/primary/queue-limits/README.md), with real nodes and the command line. */
import { join } from 'node:path';
import { expect } from 'chai';
import { shiplog } from '../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { startLocalGateway } from './local-gateway.ts';
import { Wire } from './wire.ts';

const WARNING =
  /"redis\/0\/(jobs|events|tasks)".* stop the workers first; finished jobs run again, and newer ones vanish/;
/** Idle times differ between two reads, so this leaves them out. */
const LIST_PENDING = `
  local entries = redis.call('xpending', KEYS[1], 'group 0', '-', '+', 999)
  for _, entry in ipairs(entries) do entry[3] = 0 end
  return entries`;
const jobOf = (index: number): string => String(index).padEnd(500, '.');
const range = (from: number, count: number): number[] =>
  Array.from({ length: count }, (_, index) => from + index);

describe('a large list, and large streams with and without a consumer group (slow)', () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = await TestCluster.create();
  });
  afterEach(() => cluster.dispose());

  async function send(node: NodeProcess, commands: readonly (readonly string[])[]): Promise<string[]> {
    await using local = await startLocalGateway([node]);
    using wire = new Wire(local.port);
    const replies = await wire.pipeline(commands);
    expect(replies.filter((reply) => reply.startsWith('-'))).to.deep.equal([]);
    return replies;
  }

  /** Adds 300 elements to the list and to each stream, and takes 150 of each. The group keeps 200 more pending. */
  const work = (node: NodeProcess, from: number): Promise<unknown> =>
    send(node, [
      ['rpush', 'jobs', ...range(from, 300).map(jobOf)],
      ...range(from, 300).map((index) => ['xadd', 'events', `${index}-1`, 'job', jobOf(index)]),
      ['xgroup', 'create', 'tasks', `group ${from}`, '0', 'mkstream'],
      ...range(from, 300).map((index) => ['xadd', 'tasks', `${index}-1`, 'job', jobOf(index)]),
      ['xreadgroup', 'group', 'group 0', `worker ${from}`, 'count', '250', 'streams', 'tasks', '>'],
      ['xack', 'tasks', 'group 0', ...range(from / 2, 50).map((index) => `${index}-1`)],
      ['xtrim', 'tasks', 'minid', String(from / 2 + 150)],
      ['lpop', 'jobs', '150'],
      ['xtrim', 'events', 'minid', String(from / 2 + 150)],
    ]);
  const contentOf = (node: NodeProcess): Promise<string[]> =>
    send(node, [
      ['lrange', 'jobs', '0', '-1'],
      ['xrange', 'events', '-', '+'],
      ['xrange', 'tasks', '-', '+'],
      ['xinfo', 'groups', 'tasks'],
      ['eval', LIST_PENDING, '1', 'tasks'],
    ]);

  it('go back with an undo and with a restore, whose previews warn', async () => {
    const archive = join(cluster.directory, 'archive');
    const node = await cluster.start('node', { archive, 'archive-interval-ms': 100 });
    await work(node, 0);
    for (const key of ['jobs', 'events', 'tasks']) {
      expect(await node.get(`redis/0/${key}`)).to.include('/pages"');
    }
    const earlier = await contentOf(node);
    const to = (await node.status()).positions.durable;
    await work(node, 300);
    await node.set('other', 'v');

    const undo = (...flags: string[]): ReturnType<typeof shiplog> =>
      shiplog(['undo', '--url', node.url, '--to', to, ...flags]);
    expect((await undo('--prefix', 'redis/', '--dry-run')).stderr)
      .to.match(WARNING)
      .and.include('3 to change back');
    const ofOther = await node.request('POST', `/undo?key=other&to=${to}&dry-run=true`);
    expect(ofOther.body).to.include('"deleted":1').and.not.include('warnings');
    expect((await undo('--prefix', 'redis/', '--yes')).stderr).to.match(WARNING);
    expect(await contentOf(node)).to.deep.equal(earlier);
    await work(node, 300);
    const later = await contentOf(node);

    const { durable } = (await node.status()).positions;
    await eventually(async () => (await node.status()).archive?.position === durable);
    await node.stop();
    expect((await shiplog(['verify', node.dataDirectory])).code).to.equal(0);
    const restore = (...flags: string[]): ReturnType<typeof shiplog> =>
      shiplog(['restore', '--from', archive, '--at', to, join(cluster.directory, 'restored'), ...flags]);
    expect((await restore('--dry-run')).stderr).to.match(WARNING);
    expect((await restore()).stderr).to.match(WARNING);
    const restored = await cluster.start('restored');
    expect(await contentOf(restored)).to.deep.equal(earlier);
    await work(restored, 300);
    expect(await contentOf(restored)).to.deep.equal(later);
  }).timeout(90_000);

  it('are salvaged as one key each, after a warning', async () => {
    const old = await cluster.start('old');
    const replica = await cluster.start('replica', { follow: old.url });
    await work(old, 0);
    await replica.caughtUpWith(old);
    await replica.kill();
    await work(old, 300);
    const lost = await contentOf(old);
    await old.kill();
    replica.launch();
    await eventually(async () => (await replica.status().catch(() => undefined)) !== undefined);
    const promotion = await shiplog(['promote', replica.url, '--force', '--accept-loss', 'unknown', '--yes']);
    expect(promotion.code, promotion.stderr).to.equal(0);
    old.launch({ follow: replica.url });
    await eventually(async () => ((await old.status().catch(() => undefined))?.salvage.length ?? 0) > 0);

    const apply = (flag: string): ReturnType<typeof shiplog> =>
      shiplog(['salvage', 'apply', '--data-dir', old.dataDirectory, '--url', replica.url, '--json', flag]);
    expect((await apply('--dry-run')).stderr)
      .to.match(WARNING)
      .and.include('3 lists or streams');
    expect(await contentOf(replica)).not.to.deep.equal(lost);
    expect((await apply('--yes')).code).to.equal(0);
    expect(await contentOf(replica)).to.deep.equal(lost);
  }).timeout(90_000);
});

/**
 * Three nodes in step, a switchover each second, and between them kills and cut connections.
 * `CHAOS_SECONDS=60` makes it longer.
 */
import { expect } from 'chai';
import { connect } from '../../lib/client/index.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';
import { TcpProxy } from '../support/tcp-proxy.ts';

const SECONDS = Number(process.env['CHAOS_SECONDS'] ?? 10);
const WRITERS = 4;
const KILL_EVERY = 5;

describe('the client under chaos', () => {
  let cluster: TestCluster;
  let proxies: readonly TcpProxy[] = [];
  const end = new AbortController();
  after(async () => {
    end.abort();
    await Promise.all([...proxies.map((proxy) => proxy.close()), cluster.dispose()]);
  });

  it('has every call answered, counts each write once, loses none, and watches them all', async () => {
    cluster = await TestCluster.create();
    const [first] = await cluster.startPair();
    await cluster.start('third', { 'ack-default': 'step', follow: first.url });
    await cluster.inStep();
    proxies = await Promise.all(cluster.nodes.map(({ port }) => TcpProxy.to(port)));
    for (const proxy of proxies) {
      proxy.faultOf = () => ({ cutAfterBytes: Math.floor(Math.random() * 30_000) });
    }
    const urlsFrom = (index: number): readonly string[] =>
      proxies.map((_, offset) => proxies[(index + offset) % proxies.length]!.url);
    const after = (await first.status()).positions.visible;
    const [written, watched] = [new Map<string, number>(), new Map<string, number>()];
    let isOver = false;

    const write = async (index: number): Promise<void> => {
      const db = connect(urlsFrom(index), { timeout: '1m' });
      const key = `count/${index}`;
      for (let count = 1; !isOver; count += 1) {
        expect(await db.incr(key, { signal: end.signal })).to.equal(BigInt(count));
        written.set(key, count);
        expect(await db.get(key)).to.equal(String(count));
        await pause(10);
      }
    };
    const watch = async (): Promise<void> => {
      for await (const { key, value } of connect(urlsFrom(0), { timeout: '1m' }).watch({
        prefix: 'count/',
        after,
        signal: end.signal,
      })) {
        expect(Number(value), key).to.equal((watched.get(key) ?? 0) + 1);
        watched.set(key, Number(value));
      }
    };
    const work = async (): Promise<void> => {
      await Promise.all([
        disturb(first).finally(() => (isOver = true)),
        ...Array.from({ length: WRITERS }, (_, index) => write(index)),
      ]);
      await eventually(() => [...written].every(([key, count]) => watched.get(key) === count));
    };
    await Promise.race([work(), watch()]);

    expect(Math.min(...written.values())).to.be.above(SECONDS);
    await cluster.inStep();
    for (const node of cluster.nodes) {
      for (const [key, count] of written) expect(await node.get(key)).to.equal(String(count));
    }
    process.stdout.write(
      `      ${[...written.values()].join(' + ')} writes over ` +
        `${proxies.reduce((sum, proxy) => sum + proxy.connectionCount, 0)} connections\n`,
    );
  });

  /** Kills the primary and a replica in turn. */
  async function disturb(first: NodeProcess): Promise<void> {
    const { nodes } = cluster;
    let primary = first;
    let turn = 0;
    const promoteAnother = (): Promise<void> =>
      eventually(async () => {
        const next = nodes[(turn += 1) % nodes.length]!;
        if (next === primary || !(await next.promote())) return false;
        primary = next;
        return true;
      });
    for (let second = 1; second <= SECONDS; second += 1) {
      await Promise.all([promoteAnother(), pause(1_000)]);
      if (second % KILL_EVERY !== 0) continue;
      await cluster.inStep();
      const victim = second % (2 * KILL_EVERY) === 0 ? nodes.find((node) => node !== primary)! : primary;
      await victim.kill();
      if (victim === primary) await promoteAnother();
      await victim.restart();
    }
  }
});

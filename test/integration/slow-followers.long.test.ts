import { once } from 'node:events';
import { type Socket, connect } from 'node:net';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { liveBytesOf, measuredLauncherIn } from '../support/live-memory.ts';

const MIB = 1024 * 1024;
const VALUE = 'v'.repeat(32 * 1024);
/** With values of 32 KiB, these rounds write 52 MB. */
const ROUNDS = 100;
const WRITES_PER_ROUND = 16;

describe('followers that do not read', () => {
  let cluster: TestCluster;
  const sockets: Socket[] = [];

  before(async () => {
    cluster = await TestCluster.create();
  });
  after(async () => {
    for (const socket of sockets) socket.destroy();
    await cluster.dispose();
  });

  it('eight of them, frozen or never reading, hold up none of 50 MB of writes, and cost the primary less than 8 MiB', async () => {
    const primary = await cluster.start(
      'primary',
      { 'checkpoint-operations': 2_000 },
      measuredLauncherIn(cluster.directory),
    );
    const replica = await cluster.start('frozen', { follow: primary.url });
    // The primary's pools and caches first grow to the size that such a load takes.
    await writeMuch(primary);
    await replica.caughtUpWith(primary, 60_000);
    const beforeBytes = await liveBytesOf(primary);

    replica.signal('SIGSTOP');
    for (let index = 0; index < 7; index += 1) sockets.push(await neverRead(primary));
    await writeMuch(primary);
    const grownBytes = (await liveBytesOf(primary)) - beforeBytes;
    replica.signal('SIGCONT');
    expect((await primary.status()).followers.length, 'it was known').to.equal(1);
    expect(grownBytes).to.be.lessThan(8 * MIB);
  });

  it('are dropped after the time of silence when frozen, and come back when they thaw', async () => {
    const primary = await cluster.start('primary-2');
    const replica = await cluster.start('replica-2', { follow: primary.url });
    const follower = async () => (await primary.status()).followers.find((each) => each.name === 'replica-2');
    await eventually(async () => (await follower())?.connected === true);
    replica.signal('SIGSTOP');
    await primary.fill(100);
    await eventually(async () => (await follower())?.connected === false, 50_000);
    expect((await follower())!.lagOperations).to.be.at.least(100);
    expect((await follower())!.lagMs).to.be.greaterThan(5_000);
    replica.signal('SIGCONT');
    await replica.caughtUpWith(primary);
    await eventually(
      async () => (await follower())?.connected === true && (await follower())?.lagOperations === 0,
    );
  });
});

/** Each round ends with a count of the usage, which waits for SQLite. A backlog would leave pools of any size behind. */
async function writeMuch(node: NodeProcess): Promise<void> {
  for (let round = 0; round < ROUNDS; round += 1) {
    await node.fill(WRITES_PER_ROUND, { prefix: 'k', value: (index) => `${index}${VALUE}` });
    await node.request('GET', '/usage?prefix=none');
  }
}

/** Asks for the whole log and never reads a byte of it. */
async function neverRead(node: NodeProcess): Promise<Socket> {
  const socket = connect(node.port, '127.0.0.1');
  await once(socket, 'connect');
  socket.pause();
  socket.on('error', () => {});
  socket.write(
    `GET /wal?after=${Math.max(0, (await node.visibleLsn()) - 1)} HTTP/1.1\r\nHost: ` +
      `127.0.0.1:${node.port}\r\n\r\n`,
  );
  return socket;
}

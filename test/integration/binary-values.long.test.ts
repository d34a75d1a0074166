/** Binary values through the life of a cluster of real processes. */
import { join } from 'node:path';
import { expect } from 'chai';
import { LIMITS } from '../../lib/base/limits.ts';
import { shiplog } from '../cli/shiplog-process.ts';
import { ByteCalls } from '../support/byte-calls.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { freezePrimary } from '../support/freeze-primary.ts';

/** An image of one orange pixel. */
const PNG = Buffer.from(
  'iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAIAAACQd1PeAAAADElEQVR4nGP438AAAAQBAYDFKhhdAAAAAElFTkSuQmCC',
  'base64',
);
/** Python's pickle of `{'user': 'ann', 'cart': [1, 2.5]}`. */
const PICKLE = Buffer.from('gASVKAAAAAAAAAB9lCiMBHVzZXKUjANhbm6UjARjYXJ0lF2UKEsBR0AEAAAAAAAAZXUu', 'base64');
const ALL_BYTES = Array.from({ length: 256 }, (_, byte) => byte);
const VALUES: ReadonlyMap<string, Buffer> = new Map([
  ['png', PNG],
  ['pickle', PICKLE],
  ['largest', Buffer.alloc(LIMITS.valueBytesMax, Buffer.from(ALL_BYTES))],
  ...ALL_BYTES.map((byte) => [`byte/${byte}`, Buffer.of(byte)] as const),
]);

describe('binary values in a real cluster', () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = await TestCluster.create();
  });
  afterEach(() => cluster.dispose());

  it('survive replication, restarts, a failover, an undo, an export and a restore', async () => {
    const archive = `file://${cluster.directory}/archive`;
    const [first, second] = await cluster.startPair({
      archive,
      'archive-interval-ms': '200ms',
      arbiter: `file://${cluster.directory}/arbiter`,
    });
    let position = '';
    for (const [key, value] of VALUES) position = await new ByteCalls(second).set(key, value, '?timeout=60s');
    await expectValues(first, 'on the primary');
    await expectValues(second, 'on the replica');

    await second.kill();
    await second.restart();
    await cluster.inStep();
    await expectValues(second, 'after a crash');
    await second.stop();
    await second.restart();
    await cluster.inStep();
    await expectValues(second, 'after a restart');

    await freezePrimary({
      primary: first,
      replica: second,
      arbiterDirectory: `${cluster.directory}/arbiter`,
    });
    await first.kill();
    await eventually(async () => (await second.request('GET', '/primary')).status === 200);
    await expectValues(second, 'after a failover');

    await new ByteCalls(second).ok('DELETE', '/keys?all=yes');
    expect(await second.get('png')).to.equal(undefined);
    const undo = (await new ByteCalls(second).lines('POST', `/undo?all=yes&to=${position}`)).at(-1)!;
    expect(undo['counts']).to.include({ restored: VALUES.size });
    await expectValues(second, 'after an undo');

    const file = join(cluster.directory, 'all.ndjson');
    const imported = await cluster.start('imported');
    await run('export', file, '--url', second.url);
    await run('import', file, '--url', imported.url);
    await expectValues(imported, 'after an export and an import');

    await eventually(async () => {
      const { archive: state, positions } = await second.status();
      return state?.position === positions.visible;
    });
    await second.stop();
    await run('restore', '--from', archive, join(cluster.directory, 'restored'));
    const restored = await cluster.start('restored');
    await expectValues(restored, 'after a restore');
    // A restored node has no log of these writes, so its replica gets them in a snapshot.
    await expectValues(await cluster.start('joined', { follow: restored.url }), 'from a snapshot');
  });
});

async function expectValues(node: NodeProcess, when: string): Promise<void> {
  const calls = new ByteCalls(node);
  for (const [key, value] of VALUES) {
    expect((await calls.get(key)).equals(value), `${key} ${when}`).to.equal(true);
  }
}

async function run(...args: readonly string[]): Promise<void> {
  const { code, stderr } = await shiplog(args);
  expect(code, stderr).to.equal(0);
}

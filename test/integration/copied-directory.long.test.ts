import { spawnSync } from 'node:child_process';
import { statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { makeTemporaryDirectory } from '../env/temporary-directory.ts';
import { rejectionOf } from '../env/rejection.ts';
import { eventually, pause } from '../support/cluster.ts';
import type { NodeProcess } from '../support/node-process.ts';
import { startLoneNode } from '../support/start-lone-node.ts';

const CHECKED = 'checking all of it';
const KEYS = 4_000;

describe('a data directory that was copied', () => {
  let room: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let original: string;
  let copy: string;
  const running: NodeProcess[] = [];

  const start = async (dataDirectory: string, ...flags: string[]): Promise<NodeProcess> => {
    const node = await startLoneNode({ dataDirectory, flags });
    running.push(node);
    return node;
  };

  beforeEach(async () => {
    room = await makeTemporaryDirectory();
    [original, copy] = [join(room.path, 'original'), join(room.path, 'copy')];
  });
  afterEach(async () => {
    for (const node of running.splice(0)) await node.kill();
    await room.remove();
  });

  it('while its node wrote is refused, or replaced by a snapshot', async () => {
    let node = await start(original, '--checkpoint-operations', '1000', '--checkpoint-interval-ms', '1000');
    await fill(node, 1);
    await untilCheckpointed();
    cp(`${original}/gen-000001/store.sqlite`, `${room.path}/older.sqlite`);
    for (const [first, end] of [
      [KEYS, 2 * KEYS],
      [0, KEYS / 2],
    ]) {
      await fill(node, 2, first, end);
      await untilCheckpointed();
    }
    // No further checkpoint may come before the copy, however slow the machine is.
    await node.stop();
    node = await start(original, '--checkpoint-interval-ms', '600000');
    await fill(node, 2, KEYS / 2, KEYS / 2 + 500);
    // What follows the last checkpoint is beside the table: it does not belong to an older one.
    // An export waits until SQLite has all writes.
    await (await fetch(`${node.url}/export?prefix=none`)).text();
    expect(statSync(`${original}/gen-000001/store.sqlite-wal`).size).to.be.above(0);
    cp(original, copy);
    cp(`${room.path}/older.sqlite`, `${copy}/gen-000001/store.sqlite`);
    expect((await rejectionOf(start(copy))).message).to.contain('was copied while a node wrote to it');

    // The same as a backup that is put back where it was made: what did not change is left as it is.
    const restored = join(room.path, 'restored');
    const other = await start(restored);
    await eventually(() => Promise.resolve(other.stderr.includes('listens at')));
    await other.stop();
    await rm(join(restored, 'gen-000001'), { recursive: true });
    for (const name of ['CURRENT', 'gen-000001']) cp(join(copy, name), restored);
    expect((await rejectionOf(start(restored))).message).to.contain('was copied while a node wrote to it');

    const replica = await start(copy, '--follow', node.url);
    await eventually(async () => (await replica.get('key1'))?.startsWith('2 ') === true);
  });

  it('after its node was killed is checked, and goes on', async () => {
    const node = await start(original);
    await fill(node, 1);
    await node.kill();
    cp(original, copy);
    const moved = await start(copy);
    expect(moved.stderr).to.contain(CHECKED);
    expect(await moved.get('key1')).to.match(/^1 /);
    await eventually(() => Promise.resolve(moved.stderr.includes('listens at')));
    await moved.kill();
    expect((await start(copy)).stderr, 'once').to.not.contain(CHECKED);
  });

  it('after its node had stopped needs no check, and no snapshot', async () => {
    const node = await start(original);
    await fill(node, 1);
    await node.stop();
    cp(original, copy);
    const again = await start(original);
    const replica = await start(copy, '--follow', again.url);
    await again.set('more', 'x');
    await eventually(async () => (await replica.get('more')) === 'x');
    expect(replica.stderr)
      .to.contain('with an id of its own')
      .and.not.contain(CHECKED)
      .and.not.contain('snapshot');
  });
});

/** By another program, as people do it. */
function cp(from: string, to: string): void {
  expect(spawnSync('cp', ['-a', from, to]).status).to.equal(0);
}

async function fill(node: NodeProcess, round: number, first = 0, end = KEYS): Promise<void> {
  for (let begin = first; begin < end; begin += 500) {
    const operations = Array.from({ length: 500 }, (_, index) => ({
      set: `key${begin + index}`,
      value: `${round} `.padEnd(20 + ((begin + index * round) % 300), 'v'),
    }));
    const response = await fetch(`${node.url}/batch`, {
      method: 'POST',
      body: JSON.stringify({ operations }),
    });
    expect(response.status, await response.text()).to.equal(200);
  }
}

/** The table gets what was written after a second at most, and a checkpoint follows within another one. */
function untilCheckpointed(): Promise<void> {
  return pause(2_500);
}

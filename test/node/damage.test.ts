import { expect } from 'chai';
import { isShiplogError } from '../../lib/base/errors.ts';
import { writeDurableJson } from '../../lib/env/disk/durable-file.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';
import { decodeFiles } from '../support/second-decoder.ts';

const DIRECTORY = '/data/node';
const LOG = `${DIRECTORY}/gen-000001/wal`;
const WRITES = 60;

/**
 * What neither the log's own tests see (test/storage/wal/wal-damage.test.ts) nor those of single files: a node that
 * starts has all that was acknowledged.
 */
describe('a node whose files were damaged while it was down', () => {
  it('misses no write after a clean stop, wherever its log was cut', async () => {
    const machine = new MemoryCluster().machine('primary', { segmentBytes: 2048 });
    await machine.start();
    // Too few for the store to have been given them before the stop.
    await machine.fill(WRITES);
    await machine.stop();
    const files = new Map([...machine.disk.contents(LOG)].filter(([name]) => name.endsWith('.wal')));
    const name = [...files.keys()].at(-1)!;
    const content = files.get(name)!;
    // Cut between two records, a log looks as if it had never been longer.
    const { frames, marks } = decodeFiles(files);
    const ends = [...frames, ...marks].filter(({ file }) => file === name).map(({ offset }) => offset);
    const lengths = new Set([
      ...ends,
      ...ends.map((end) => end - 1),
      ...Array.from({ length: 40 }, (_, index) => index * 31),
    ]);
    const started = await startedWith(
      machine,
      [...lengths],
      (length) => machine.disk.place(`${LOG}/${name}`, content.subarray(0, length)),
      `${LOG}/${name}`,
    );
    // The mark of the clean stop may go, and nothing else.
    expect(started).to.deep.equal([content.length - 40]);
  });

  it('does not go on as the primary of an older epoch where its log lacks the one that it opened last', async () => {
    const machine = new MemoryCluster().machine('primary');
    await machine.start();
    await machine.stop();
    const identity = JSON.parse(
      machine.disk
        .contents(DIRECTORY)
        .get('node.json')!
        .toString()
        .replace(/\ncrc32:.*/s, ''),
    ) as object;
    await writeDurableJson(machine.disk, DIRECTORY, 'node.json', {
      ...identity,
      reignEpochId: 'ab'.repeat(16),
    });
    expect(await rejectionOf(machine.start())).to.include({ code: 'log-damaged' });
  });

  for (const file of ['members.json', 'promises.json']) {
    it(`does not start with a ${file} that is damaged or of a newer version, and says so`, async () => {
      const { cluster, replica } = await MemoryCluster.pair();
      await cluster.clock.untilTrue(() => replica.disk.contents(DIRECTORY).has(file));
      await cluster.stopAll();
      const content = replica.disk.contents(DIRECTORY).get(file)!;
      const offsets = Array.from({ length: content.length }, (_, offset) => offset);
      const damage = (offset: number): void => {
        const damaged = Buffer.from(content);
        damaged[offset]! ^= 1;
        replica.disk.place(`${DIRECTORY}/${file}`, damaged);
      };
      expect(await startedWith(replica, offsets, damage, `${DIRECTORY}/${file}`)).to.deep.equal([]);
      await writeDurableJson(replica.disk, DIRECTORY, file, { format: 2, everything: 'different' });
      expect((await rejectionOf(replica.start())).message).to.equal(
        `${DIRECTORY}/${file} has format 2, this program reads 1: it needs a newer Shiplog`,
      );
    });
  }
});

/**
 * Damages the disk of a machine that is down in each of these places.
 * @returns those with which the node started, after all.
 */
async function startedWith(
  machine: Machine,
  places: readonly number[],
  damage: (place: number) => void,
  path: string,
): Promise<readonly number[]> {
  const started: number[] = [];
  const image = machine.image();
  for (const place of places) {
    machine.mount(image);
    damage(place);
    try {
      await machine.start();
    } catch (error) {
      expect(
        isShiplogError(error, 'log-damaged') || isShiplogError(error, 'data-directory-invalid'),
        `at ${place}: ${String(error)}`,
      ).to.equal(true);
      expect((error as Error).message, `at ${place}`)
        .to.contain(path)
        .and.to.match(/restore|reseed/);
      continue;
    }
    for (let index = 0; index < WRITES; index += 1) {
      expect(machine.get(`key${index}`), `key${index}, at ${place}`).to.match(new RegExp(`^${index} `));
    }
    await machine.stop();
    started.push(place);
  }
  return started;
}

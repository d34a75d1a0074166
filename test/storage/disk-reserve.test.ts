import { expect } from 'chai';
import { GIB, MIB } from '../../lib/base/limits.ts';
import { DiskReserve } from '../../lib/storage/disk-reserve.ts';

function roomUnderTest(state: {
  freeBytes: number;
  unappliedBytes?: number;
  tableBytes?: number;
  freeNowBytes?: number;
  growthBytes?: number;
}) {
  const {
    freeBytes,
    unappliedBytes = 0,
    tableBytes = GIB,
    freeNowBytes = freeBytes,
    growthBytes = 0,
  } = state;
  const asked = { disk: 0, log: 0 };
  const room = new DiskReserve({
    store: { freeBytes, sizeBytes: () => tableBytes, growthBytes: () => growthBytes },
    table: { unappliedBytes },
    freeBytes: () => {
      asked.disk += 1;
      return Promise.resolve(freeNowBytes);
    },
    onRefused: () => void (asked.log += 1),
  });
  return { room, asked };
}

describe('DiskReserve', () => {
  it('refuses nothing while there is plenty, and does not ask the disk', () => {
    const { room, asked } = roomUnderTest({ freeBytes: GIB });
    expect([room.refusal(), asked.disk]).to.deep.equal([undefined, 0]);
  });

  it('refuses all but deletes once only the reserve is left, and triggers retention', async () => {
    const { room, asked } = roomUnderTest({ freeBytes: 15 * MIB });
    expect(await room.refusal()).to.include({ code: 'disk-full' });
    expect(asked.log).to.equal(1);
  });

  it('counts what the table does not have yet', async () => {
    expect(await roomUnderTest({ freeBytes: 100 * MIB, unappliedBytes: 40 * MIB }).room.refusal()).to.include(
      { code: 'disk-full' },
    );
    expect(await roomUnderTest({ freeBytes: 100 * MIB, unappliedBytes: 20 * MIB }).room.refusal()).to.equal(
      undefined,
    );
  });

  it('counts what the next checkpoint adds to the file of the table', async () => {
    expect(
      await roomUnderTest({
        freeBytes: 10 * MIB,
        freeNowBytes: 40 * MIB,
        growthBytes: 30 * MIB,
      }).room.refusal(),
    ).to.include({ code: 'disk-full' });
  });

  it('stops refusing when space is free again', async () => {
    expect(await roomUnderTest({ freeBytes: 0, freeNowBytes: GIB }).room.refusal()).to.equal(undefined);
  });

  it('reserves no more than the size of a small table', async () => {
    expect(await roomUnderTest({ freeBytes: MIB, tableBytes: 100_000 }).room.refusal()).to.equal(undefined);
  });
});

import { expect } from 'chai';
import { GIB, MIB } from '../../lib/base/limits.ts';
import { DiskReserve } from '../../lib/storage/disk-reserve.ts';

function roomUnderTest(state: {
  freeBytes: number;
  unappliedBytes?: number;
  tableBytes?: number;
  freeNowBytes?: number;
  growthBytes?: number;
  shortenedLogBytes?: number;
  isStoreQuick?: boolean;
}) {
  const {
    freeBytes,
    unappliedBytes = 0,
    tableBytes = GIB,
    freeNowBytes = freeBytes,
    growthBytes = 0,
    shortenedLogBytes = Infinity,
    isStoreQuick = false,
  } = state;
  const asked = { disk: 0, log: 0 };
  const table = { unappliedBytes };
  const applied = { lsn: 1 };
  const room = new DiskReserve({
    store: { applied, freeBytes, sizeBytes: () => tableBytes, growthBytes: () => growthBytes },
    table,
    shortenedLogBytes: () => shortenedLogBytes,
    retentionBytesMin: 256 * MIB,
    applyPending: async () => {
      if (isStoreQuick) table.unappliedBytes = 0;
    },
    freeBytes: () => {
      asked.disk += 1;
      return Promise.resolve(freeNowBytes);
    },
    onRefused: () => void (asked.log += 1),
  });
  const refusal = async (): Promise<Error | undefined> => (await room.shortage())?.refusal;
  return { room, refusal, asked, table, applied };
}

describe('DiskReserve', () => {
  it('refuses nothing while there is plenty, and does not ask the disk', () => {
    const { room, asked } = roomUnderTest({ freeBytes: GIB });
    expect([room.shortage(), asked.disk]).to.deep.equal([undefined, 0]);
  });

  it('refuses ordinary writes once only the reserve is left, and triggers retention', async () => {
    const { refusal, asked } = roomUnderTest({ freeBytes: 15 * MIB });
    expect(await refusal()).to.include({ code: 'disk-full' });
    expect(asked.log).to.equal(1);
  });

  it('counts what the table does not have yet', async () => {
    expect(await roomUnderTest({ freeBytes: 100 * MIB, unappliedBytes: 40 * MIB }).refusal()).to.include({
      code: 'disk-full',
    });
    expect(await roomUnderTest({ freeBytes: 100 * MIB, unappliedBytes: 20 * MIB }).refusal()).to.equal(
      undefined,
    );
  });

  it("refuses a burst if another program has used the space since the store's last transaction", async () => {
    const { refusal } = roomUnderTest({ freeBytes: GIB, freeNowBytes: 18 * MIB, unappliedBytes: MIB });
    expect(await refusal()).to.include({ code: 'disk-full' });
  });

  it('counts the rest of a burst against the space that it has measured', async () => {
    const { refusal, table } = roomUnderTest({ freeBytes: GIB, freeNowBytes: 48 * MIB, unappliedBytes: MIB });
    expect(await refusal()).to.equal(undefined);
    table.unappliedBytes = 11 * MIB;
    expect(await refusal()).to.include({ code: 'disk-full' });
  });

  it('asks a disk with room only once for each transaction of the store, and finds no shortage', async () => {
    const { room, asked, applied } = roomUnderTest({ freeBytes: GIB, unappliedBytes: MIB });
    expect([await room.shortage(), room.shortage(), asked.disk]).to.deep.equal([undefined, undefined, 1]);
    applied.lsn += 1;
    expect([await room.shortage(), room.shortage(), asked.disk]).to.deep.equal([undefined, undefined, 2]);
  });

  it('counts what the next checkpoint adds to the file of the table', async () => {
    expect(
      await roomUnderTest({
        freeBytes: 10 * MIB,
        freeNowBytes: 40 * MIB,
        growthBytes: 30 * MIB,
      }).refusal(),
    ).to.include({ code: 'disk-full' });
  });

  it('waits for the store before it refuses a burst', async () => {
    const { refusal } = roomUnderTest({ freeBytes: 100 * MIB, unappliedBytes: 40 * MIB, isStoreQuick: true });
    expect(await refusal()).to.equal(undefined);
  });

  it('waits for the store if a large write could otherwise find no room', async () => {
    const { room } = roomUnderTest({ freeBytes: 44 * MIB, unappliedBytes: 8 * MIB, isStoreQuick: true });
    expect((await room.shortage())!.hasRoom('move', 4 * MIB)).to.equal(true);
  });

  it('keeps the space that the log has given up, but no more than half the size of the table', async () => {
    const isRefused = async (freeMiB: number, logMiB: number, tableBytes = GIB): Promise<boolean> =>
      (await roomUnderTest({
        freeBytes: freeMiB * MIB,
        shortenedLogBytes: logMiB * MIB,
        tableBytes,
      }).refusal()) !== undefined;
    expect([await isRefused(16, 256), await isRefused(216, 56), await isRefused(215, 56)]).to.deep.equal([
      false,
      false,
      true,
    ]);
    expect([await isRefused(66, 0, 100 * MIB), await isRefused(65, 0, 100 * MIB)]).to.deep.equal([
      false,
      true,
    ]);
  });

  it('closes the reserve first to bookkeeping writes, and last to the return of a job', async () => {
    const usesAt = async (freeMiB: number, bytes = 0, shortenedLogBytes = Infinity): Promise<string> => {
      const shortage = (await roomUnderTest({
        freeBytes: freeMiB * MIB,
        shortenedLogBytes,
      }).room.shortage())!;
      const uses = ['bookkeeping', 'declared', 'move', 'removal', 'return'] as const;
      return uses.filter((use) => shortage.hasRoom(use, bytes)).join();
    };
    expect(await Promise.all([15, 13, 11, 9, 7, 5].map((freeMiB) => usesAt(freeMiB)))).to.deep.equal([
      'bookkeeping,declared,move,removal,return',
      'declared,move,removal,return',
      'move,removal,return',
      'removal,return',
      'return',
      '',
    ]);
    expect(await usesAt(15, 2 * MIB), 'a write counts three times').to.equal('removal,return');
    expect(await usesAt(140, 0, 0), "bookkeeping leaves half of the log's space").to.equal(
      'declared,move,removal,return',
    );
  });

  it('stops refusing when space is free again', async () => {
    expect(await roomUnderTest({ freeBytes: 0, freeNowBytes: GIB }).refusal()).to.equal(undefined);
  });

  it('reserves no more than the size of a small table', async () => {
    expect(await roomUnderTest({ freeBytes: MIB, tableBytes: 100_000 }).refusal()).to.equal(undefined);
  });
});

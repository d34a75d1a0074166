import { expect } from 'chai';
import { DurableJsonFile, readDurableJson } from '../../../lib/env/disk/durable-file.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import { rejectionOf } from '../rejection.ts';

describe('a small durable file of a running node', () => {
  it('serializes writes, takes the content when each write starts, and refuses writes after close', async () => {
    const disk = new MemoryDisk({ seed: 1 });
    await disk.makeDirectory('/node');
    const file = new DurableJsonFile(disk, '/node', 'count.json');
    let count = 0;
    const writeNext = (): Promise<void> =>
      file.write(
        () => ({ count: count + 1 }),
        (content) => {
          count = content.count;
        },
      );
    const writing = [writeNext(), writeNext()];
    await Promise.resolve();
    const closing = file.close();
    const late = rejectionOf(writeNext());
    await closing;
    expect(disk.openFiles).to.deep.equal([]);
    expect(await late).to.include({ code: 'stopping' });
    expect((await Promise.allSettled(writing)).map(({ status }) => status)).to.deep.equal([
      'fulfilled',
      'rejected',
    ]);
    expect(await readDurableJson(disk, '/node', 'count.json')).to.deep.equal({ format: 1, count: 1 });
  });

  it('writes all changes that arrive during one write with the next write', async () => {
    const disk = new MemoryDisk({ seed: 1 });
    await disk.makeDirectory('/node');
    const file = new DurableJsonFile(disk, '/node', 'count.json');
    let count = 0;
    const written: number[] = [];
    const increment = (): Promise<void> => {
      count += 1;
      return file.writeLatest(
        () => ({ count }),
        (content) => written.push(content.count),
      );
    };
    const first = increment();
    await Promise.resolve();
    await Promise.all([first, increment(), increment(), increment()]);
    expect(written).to.deep.equal([1, 4]);
    expect(await readDurableJson(disk, '/node', 'count.json')).to.deep.equal({ format: 1, count: 4 });
  });
});

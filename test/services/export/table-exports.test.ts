import { expect } from 'chai';
import { TableExports } from '../../../lib/services/export/table-exports.ts';
import type { Store } from '../../../lib/storage/table/store.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';

describe('TableExports', () => {
  it('leaves no copy behind that was made and could not be opened', async () => {
    const disk = new MemoryDisk({ seed: 1 });
    await disk.makeDirectory('/exports');
    const store = {
      sizeBytes: () => 1,
      copyTable: async (path: string) => {
        await (await disk.open(path, { mode: 'create' })).close();
        throw new Error('too many open files');
      },
    } as unknown as Store;
    const exports = new TableExports({ disk, directory: '/exports' });
    expect(await rejectionOf(exports.open(store))).to.have.property('message', 'too many open files');
    expect(await disk.list('/exports')).to.deep.equal([]);
  });
});
